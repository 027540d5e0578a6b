// Package jobweb holds what a node's status page and the page of package jobspage share: the style, the scripts that draw
// jobs on a timeline (page.go), and the list of jobs that those scripts poll (list.go, query.go).
//
// A page is one self-contained HTML file. Its own scripts follow the shared ones in one JavaScript module, and must define:
//
//   - S, with the fields live (the data is current), heard (performance.now() at the last message) and offset (the server's
//     time of day minus performance.now()).
//   - draw(), which draws one frame, and pick(lease, job), which opens the side panel.
//   - longestSpan(), the limit of the zoom, and story(time, index, row), the tooltip at a time without a run.
//   - pastGrants(job) and the map shardsHeldSince, with what the page knows about a job besides its record.
//   - OWED_IS_ESTIMATED, which is true if the server counts missed runs without a cron parser.
package jobweb
