package web

import (
	"embed"

	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
)

//go:embed page
var pageFiles embed.FS

var page = jobweb.NewPage(pageFiles, "'self'", "known", "queues", "names", "verdict", "lanes", "table", "shards", "joblist", "panel", "focus", "hands", "draw")
