// Package cluster tests whole clusters. Some tests run real processes, kill them with SIGKILL or stop them with
// SIGSTOP, and check what clients and holders observe. Others run thousands of simulated clusters in virtual time
// (package sim). Package oracle checks the results of both. The package contains only tests, which need Unix.
package cluster
