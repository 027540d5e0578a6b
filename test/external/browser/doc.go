// Package browser looks at the status page in a real Chromium, as people do: what it says,
// that it follows the cluster through a failover, that keys work, and that 100,000 leases
// scroll. It makes the picture in README.md. It is a module of its own, because nobody who
// embeds a node needs a driver for browsers.
package browser
