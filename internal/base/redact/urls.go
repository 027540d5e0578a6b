package redact

import (
	"net/url"
	"regexp"
	"strings"
)

// restOfURL matches up to the end of a URL in a sentence, without the punctuation that follows it.
const restOfURL = `[^\s"<>]*[^\s"<>:,.;')]`

const userOfURL = `://[^\s"/:@[]*:`

var (
	urlPattern   = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+]*:\\*/\\*/` + restOfURL)
	escapedSlash = regexp.MustCompile(`\\+/`)                    // as PHP writes a URL in JSON
	queryPattern = regexp.MustCompile(`\?[\w.%-]+=` + restOfURL) // of a URL without a scheme
	// These match the passwords at which urlPattern would end. A port is none, even if a sentence and an address follow it.
	passwordWithAngle = regexp.MustCompile(`(` + userOfURL + `)[^\s"]*[<>][^\s"]*@`)
	passwordWithSpace = regexp.MustCompile(`(` + userOfURL + `)[^\s\d"'/:,)@][^\n"/@]*@`)
)

// shortenURLs removes the parts of URLs that can hold a credential.
func shortenURLs(text string) string {
	text = passwordWithSpace.ReplaceAllString(passwordWithAngle.ReplaceAllString(text, "${1}@"), "${1}@")
	return queryPattern.ReplaceAllString(urlPattern.ReplaceAllStringFunc(text, publicPartOfURL), "?…")
}

// publicPartOfURL returns the scheme, the host and the path of a URL. For a web service it omits the path too, which is the
// credential of a webhook.
func publicPartOfURL(text string) string {
	text = escapedSlash.ReplaceAllString(text, "/")
	text = strings.ReplaceAll(text, "…@", "@") // url.Parse refuses a credential that is already gone
	scheme, rest, _ := strings.Cut(text, "://")
	address, _, _ := strings.Cut(text, ";") // JDBC puts its parameters after a semicolon
	u, err := url.Parse(address)
	// An @ after the host can end a password that has an unescaped delimiter, or the password of a second URL in a list.
	hostEnd, at := strings.IndexAny(rest+"/", "/?#;"), strings.LastIndexByte(rest, '@')
	if err != nil || (at > hostEnd && (strings.Contains(rest[:hostEnd], ":") || strings.Contains(rest[:at], "://"))) {
		return scheme + "://…"
	}
	if isWeb := strings.HasPrefix(u.Scheme, "http") || strings.HasPrefix(u.Scheme, "ws"); isWeb && len(u.Path) > 1 {
		return scheme + "://" + u.Host + "/…"
	}
	return scheme + "://" + u.Host + u.Path
}
