package replica

import "github.com/hashicorp/go-hclog"

// RaftLogger returns a logger for hashicorp/raft that writes every line to log at Debug level. raft logs an error for
// each failed request to another member, many times per second. All its other errors come from disk failures. Nothing
// important is lost, because the node itself logs disk failures, leader changes, silent members and snapshots.
func RaftLogger(log hclog.Logger) hclog.Logger { return raftLogger{log} }

type raftLogger struct{ hclog.Logger }

func (l raftLogger) Info(msg string, args ...any) { l.Debug(msg, args...) }

func (l raftLogger) Warn(msg string, args ...any) { l.Debug(msg, args...) }

func (l raftLogger) Error(msg string, args ...any) { l.Debug(msg, args...) }

// With implements hclog.Logger.
func (l raftLogger) With(args ...any) hclog.Logger { return raftLogger{l.Logger.With(args...)} }
