package web

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"strings"
)

//go:embed page
var pageFiles embed.FS

// scriptFiles names the JavaScript files that are concatenated, in this order, into the page's script.
var scriptFiles = []string{"words", "known", "verdict", "axis", "table", "shards", "jobs", "jobpanel", "panel", "hands", "draw"}

// pageHTML is the status page. pagePolicy is its Content-Security-Policy, which allows only the page's own
// script, so that markup in a lease name cannot run.
var pageHTML, pagePolicy = assemblePage()

func assemblePage() (page, policy string) {
	read := func(name string) string {
		text, err := pageFiles.ReadFile("page/" + name)
		if err != nil {
			panic(err) // the file is not embedded
		}
		return string(text)
	}
	var script strings.Builder
	for _, name := range scriptFiles {
		script.WriteString(read(name + ".js"))
	}
	hash := sha256.Sum256([]byte(script.String()))
	policy = fmt.Sprintf("default-src 'none'; script-src 'sha256-%s'; style-src 'unsafe-inline'; img-src data:; connect-src 'self'; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'self'", base64.StdEncoding.EncodeToString(hash[:]))
	return strings.NewReplacer("/*style*/", read("style.css"), "/*script*/", script.String()).Replace(read("page.html")), policy
}
