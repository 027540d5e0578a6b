// Package web serves a node's read-only status page and its health probes.
//
// The page is one self-contained HTML file, which page.go assembles. It subscribes to the server-sent
// events of stream.go: first a snapshot of the current state, then updates. After a disconnect, the
// stream resumes from the last message that the page received. The page polls the jobs of jobs.go.
package web
