package cli

import (
	"strings"

	"github.com/raftlease/raftlease/sqlstore"
)

// StoreSelection returns the values of the flags that select this invocation's store, by name. A database URL from the
// environment may contain a password, so its value is "".
func (c *Invocation) StoreSelection() map[string]string {
	flags := map[string]string{}
	if c.StoreURL == "" {
		if c.isAddrSet() {
			flags["addr"] = strings.Join(c.Addrs, ",")
		}
		return flags
	}
	flags["store"] = c.StoreURL
	if c.envVariableByFlag["store"] != "" {
		flags["store"] = ""
	}
	if c.Table != "" && c.Table != sqlstore.DefaultTable {
		flags["table"] = c.Table
	}
	return flags
}
