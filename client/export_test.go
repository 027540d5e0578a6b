package client

import "context"

// ResolveBy replaces what tells the addresses of a host. Call it before the first call.
func (c *Client) ResolveBy(f func(ctx context.Context, host string) ([]string, error)) { c.resolve = f }

// DoNotFollow keeps c from asking who the members are, so that it connects and goes on to the next
// member only for the calls of the test. Call it before the first call.
func (c *Client) DoNotFollow() { c.following = true }
