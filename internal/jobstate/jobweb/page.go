package jobweb

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync"
)

//go:embed page
var sharedFiles embed.FS

// sharedScripts names the JavaScript files that begin the script of every page, in this order.
var sharedScripts = []string{"words", "address", "frame", "axis", "pointer", "jobs", "advice", "jobpanel"}

// Page is an http.Handler that serves one HTML file. Its Content-Security-Policy allows only the page's own script, so that
// markup in a name or an error cannot run.
//
// A site can add a policy of its own that forbids inline code, so the page also links its script and style under its own URL.
// It keeps the inline copies because a second request can reach a replica with another version.
type Page struct{ content func() pageContent }

type pageContent struct{ html, script, style, policy string }

// NewPage returns a page made of page/page.html and the named scripts in the same directory of files. frameAncestors is
// the policy's list of who may frame the page, such as 'none' with the quotes. The page is assembled at its first request, which
// panics if a file is missing: most processes never serve it, and it would cost each start a garbage collection.
func NewPage(files fs.FS, frameAncestors string, scripts ...string) Page {
	return Page{sync.OnceValue(func() pageContent { return assemblePage(files, frameAncestors, scripts) })}
}

func assemblePage(files fs.FS, frameAncestors string, scripts []string) pageContent {
	script := "if (!window.pageStarted) {\nwindow.pageStarted = true\n" + readScripts(sharedFiles, sharedScripts) + readScripts(files, scripts) + "}\n"
	style := readFile(sharedFiles, "style.css")
	parts := strings.NewReplacer(
		"/*icons*/", readFile(sharedFiles, "icons.html"),
		"/*style*/", fmt.Sprintf(`<style>%s</style><link rel="stylesheet" href="?style" integrity=%q>`, style, digest(style)),
		"/*script*/", fmt.Sprintf(`<script type="module">%s</script><script type="module" src="?script" integrity=%q></script>`, script, digest(script)),
	)
	return pageContent{
		html: parts.Replace(readFile(files, "page.html")), script: script, style: style,
		policy: fmt.Sprintf("default-src 'none'; script-src '%s'; style-src 'self' 'unsafe-inline'; img-src data:; connect-src 'self'; "+
			"base-uri 'none'; form-action 'none'; frame-ancestors %s", digest(script), frameAncestors),
	}
}

func digest(text string) string {
	hash := sha256.Sum256([]byte(text))
	return "sha256-" + base64.StdEncoding.EncodeToString(hash[:])
}

func readScripts(files fs.FS, names []string) string {
	var script strings.Builder
	for _, name := range names {
		script.WriteString(readFile(files, name+".js"))
	}
	return script.String()
}

func readFile(files fs.FS, name string) string {
	text, err := fs.ReadFile(files, "page/"+name)
	if err != nil {
		panic(err) // the file is not embedded
	}
	return string(text)
}

// ServeHTTP implements http.Handler.
func (page Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p := page.content()
	body, mediaType := p.html, "text/html"
	switch query := r.URL.Query(); {
	case query.Has("script"):
		body, mediaType = p.script, "text/javascript"
	case query.Has("style"):
		body, mediaType = p.style, "text/css"
	}
	w.Header().Set("Content-Type", mediaType+"; charset=utf-8")
	w.Header().Set("Content-Security-Policy", p.policy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Cache-Control", "no-cache")
	_, _ = io.WriteString(w, body) // fails only if the browser has disconnected
}
