package client

import "context"

// SetResolver replaces the resolver for configured host names. Call it before the first call.
func (c *Client) SetResolver(f func(ctx context.Context, host string) ([]string, error)) {
	c.resolve = f
}

// DisableTracking keeps c from tracking the members, so that only the test's own calls open connections and fail
// over. Call it before the first call.
func (c *Client) DisableTracking() { c.trackerStarted = true }
