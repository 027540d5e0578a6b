package web

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"strings"
)

//go:embed page
var files embed.FS

// scripts are the parts of the page's one script, in order.
var scripts = []string{"words", "known", "verdict", "axis", "table", "shards", "jobs", "panel", "hands", "draw"}

// pageHTML is the status page. pagePolicy is its Content-Security-Policy, which allows only the page's own
// script, so that markup in a lease name cannot run.
var pageHTML, pagePolicy = assemblePage()

func assemblePage() (page, policy string) {
	read := func(name string) string {
		text, err := files.ReadFile("page/" + name)
		if err != nil {
			panic(err) // the file is not embedded
		}
		return string(text)
	}
	var script strings.Builder
	for _, name := range scripts {
		script.WriteString(read(name + ".js"))
	}
	hash := sha256.Sum256([]byte(script.String()))
	policy = fmt.Sprintf("default-src 'none'; script-src 'sha256-%s'; style-src 'unsafe-inline'; img-src data:; connect-src 'self'; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'self'", base64.StdEncoding.EncodeToString(hash[:]))
	return strings.NewReplacer("/*style*/", read("style.css"), "/*script*/", script.String()).Replace(read("page.html")), policy
}
