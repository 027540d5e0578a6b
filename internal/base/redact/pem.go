package redact

import (
	"regexp"
	"strings"
)

// startOfDER matches in base64 the start of a key, a certificate or a PKCS #12 file: a sequence with a length of one, two or
// three bytes, and then a version or another sequence.
const startOfDER = `M[A-H][\w+/-]CAQ|MI[GH][\w+/-](?:AgE|M[A-H])|MII[\w+/-]{2}(?:[AQgw]IB|[DTjz][A-D])`

var (
	// pemBlock matches a PEM block, even one without an end marker.
	pemBlock = regexp.MustCompile(`(?s)-----BEGIN(.*-----END[A-Z ]*-----|.*)`)
	// base64Text includes the line ends of base64, even if a shell has made them spaces, or a message has escaped them.
	base64Text = regexp.MustCompile(`(?:[A-Za-z\d+/]{20}|` + startOfDER + `)(?:[\w+/%\s\\-]*[\w+/-])?=*`)
	lineEnds   = strings.NewReplacer("\n", "", "\r", "", " ", "", `\n`, "", `\r`, "")
	// encodedKey matches in base64 "-----BEGIN" at each of the three offsets, "raftlease-", and DER.
	encodedKey = regexp.MustCompile(`LS0tLS1CRUdJT|0tLS0tQkVHSU|tLS0tLUJFR0lO|cmFmdGxlYXNlL|(?:` + startOfDER + `).{20}`)
)

// Keys replaces with an ellipsis raftlease's own secrets and PEM blocks, and in base64 also keys in DER. A Kubernetes Secret
// and the variables of a CI system often hold them in base64.
func Keys(text string) string {
	text = removeSecrets(pemBlock.ReplaceAllString(text, "-----BEGIN…"))
	return base64Text.ReplaceAllStringFunc(text, func(encoded string) string {
		if encodedKey.MatchString(lineEnds.Replace(encoded)) {
			return "…"
		}
		return encoded
	})
}
