package replica

import "github.com/hashicorp/go-hclog"

// RaftLogger returns a logger for hashicorp/raft that writes every line to log at Debug level. raft logs an error for
// each failed request to another member, many times per second. The node logs leader changes, silent members and
// snapshots itself, and also failures of its disk, which cause all other errors that raft logs.
func RaftLogger(log hclog.Logger) hclog.Logger { return raftLogger{log} }

type raftLogger struct{ hclog.Logger }

func (l raftLogger) Info(msg string, args ...any) { l.Debug(msg, args...) }

func (l raftLogger) Warn(msg string, args ...any) { l.Debug(msg, args...) }

func (l raftLogger) Error(msg string, args ...any) { l.Debug(msg, args...) }

// With implements hclog.Logger.
func (l raftLogger) With(args ...any) hclog.Logger { return raftLogger{l.Logger.With(args...)} }
