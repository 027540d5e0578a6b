// Package browser tests a node's status page and the jobs page in Chromium: their content and layout, a failover, keyboard
// navigation, scrolling through 100,000 leases, and the actions on jobs with their guards. With -picture it writes the
// screenshot in README.md, and with -screenshots each tested layout.
package browser
