// Package bench measures whole clusters through the public API: three nodes in one process,
// on loopback and real disks. docs/PERFORMANCE.md has the results. Benchmarks of one part stand
// beside that part.
package bench
