// Package bench measures whole clusters through the public API: three nodes in one process, on loopback and real
// disks. README.md has the results. The benchmarks of a single package are in that package.
package bench
