// Package browser tests the status page in Chromium: its content, a failover, keyboard navigation
// and scrolling through 100,000 leases. With -picture it writes the screenshot in README.md.
package browser
