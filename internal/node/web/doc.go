// Package web serves a node's read-only status page and its health probes.
//
// The page is one self-contained HTML file, which package jobweb assembles. It subscribes to server-sent events
// (stream.go): first a snapshot of the current state, then updates. After a disconnect, the stream resumes from the
// last message that the page received. The page polls for the status of jobs (jobs.go).
package web
