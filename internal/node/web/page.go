package web

import (
	"embed"

	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
)

//go:embed page
var pageFiles embed.FS

var page = jobweb.NewPage(pageFiles, "'self'", "known", "verdict", "lanes", "table", "shards", "joblist", "panel", "hands", "draw")
