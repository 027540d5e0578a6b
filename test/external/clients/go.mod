module github.com/raftlease/raftlease/test/clients

go 1.26.0

require github.com/raftlease/raftlease v0.1.0
