// Package backup reads and writes backup files, and prepares a data directory to start a new cluster from a saved
// state. That state comes from a backup file ([Read]) or from the data directory of a node that has survived its
// cluster ([FromStore]).
//
// Both cases end in [Backup.StartCluster]. A state is never loaded into an existing cluster, so it cannot conflict with
// the leases that such a cluster has granted.
//
// file.go has the file format, and restore.go works on data directories.
package backup
