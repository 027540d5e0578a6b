package browser

import (
	"strings"
	"testing"
)

// Nodes on one host share the default ID.
func TestPage_TellsMembersWithOneIDApart(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	for name, addr := range c.pageAddrs {
		c.nodes.Start(name, "--http", addr, "--id", "web")
	}
	for name := range c.pageAddrs {
		c.awaitReady(name)
	}
	b := openTab(t, "http://"+c.pageAddrs["a"], 1440, 900)
	eventually(t, "the page shows one leader and two followers", func() bool {
		rows := b.text("#members .row")
		return strings.Count(rows, "web leader") == 1 && strings.Count(rows, "web follower") == 2
	})
	c.nodes.Kill("b")
	b.awaitText("#members .row", "web down for")
	eventually(t, "the page's own node has no outage", func() bool {
		return b.eval(`String(document.querySelectorAll('#members .row:not(:has(.D))').length)`) != "0"
	})
	c.nodes.Kill("a")
	b.awaitText("#why", "Other members: web, web.")
}
