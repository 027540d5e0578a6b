// Package cluster tests whole clusters. Some tests run real processes, kill them with SIGKILL or stop them with
// SIGSTOP, and check what clients and holders observe. Others run thousands of simulated clusters in virtual time
// (package sim). Package oracle checks the results of both. The package contains only tests, which need Unix.
//
// Read these tests first:
//
//   - TestProcesses_LeaderIsKilled: the other holders keep their leases, and the dead holder's lease lasts for its TTL.
//   - TestProcesses_LeaderFreezes: a holder that resumes learns from its own clock that its lease has ended.
//   - TestProcesses_LeaderIsCutOff: the majority keeps granting and renewing during a network partition.
//   - TestProcesses_AllAreKilled: grants survive a crash of all nodes, and tokens keep increasing.
//   - TestSimulation: no lease has two holders under random combinations of faults.
//
// The tests in test/external/compare inject the same faults into a cluster and into the SQL store.
package cluster
