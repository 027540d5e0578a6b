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
)

//go:embed page
var sharedFiles embed.FS

// sharedScripts names the JavaScript files that begin the script of every page, in this order.
var sharedScripts = []string{"words", "frame", "axis", "pointer", "jobs", "jobpanel"}

// Page is an http.Handler that serves one HTML file. Its Content-Security-Policy allows only the page's own script, so that
// markup in a name or an error cannot run.
type Page struct{ html, policy string }

// NewPage assembles a page from page/page.html and the named scripts in the same directory of files. frameAncestors is
// the policy's list of who may frame the page, such as 'none' with the quotes. NewPage panics if a file is missing.
func NewPage(files fs.FS, frameAncestors string, scripts ...string) Page {
	script := readScripts(sharedFiles, sharedScripts) + readScripts(files, scripts)
	hash := sha256.Sum256([]byte(script))
	parts := strings.NewReplacer("/*style*/", readFile(sharedFiles, "style.css"), "/*icons*/", readFile(sharedFiles, "icons.html"), "/*script*/", script)
	return Page{
		html: parts.Replace(readFile(files, "page.html")),
		policy: fmt.Sprintf("default-src 'none'; script-src 'sha256-%s'; style-src 'unsafe-inline'; img-src data:; connect-src 'self'; "+
			"base-uri 'none'; form-action 'none'; frame-ancestors %s", base64.StdEncoding.EncodeToString(hash[:]), frameAncestors),
	}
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
func (p Page) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", p.policy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Cache-Control", "no-cache")
	_, _ = io.WriteString(w, p.html) // fails only if the browser has disconnected
}
