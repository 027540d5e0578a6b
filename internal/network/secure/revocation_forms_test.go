package secure

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/raftlease/raftlease/internal/base/input"
)

func inUTF16(text string) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		encoded = binary.LittleEndian.AppendUint16(encoded, unit)
	}
	return string(encoded)
}

func commentOut(text string) string { return "# " + strings.ReplaceAll(text, "\n", "\n# ") + "\n" }

func TestParseCAs_AppliesAnAppendedList(t *testing.T) {
	root := newSigner(t, nil, "root", 1)
	leaf, other := newSigner(t, root, "leaf", 7), newSigner(t, nil, "other", 2)
	ca, list := root.pem(), root.pemList(leaf)
	system, _ := os.ReadFile("/etc/ssl/certs/ca-certificates.crt") // not every machine has one
	for name, file := range map[string]string{
		"plain":                  ca + list,
		"no final line end":      strings.TrimSpace(ca) + strings.TrimSpace(list),
		"a second CA as well":    strings.TrimSpace(other.pem()) + strings.TrimSpace(ca) + list,
		"CRLF":                   strings.ReplaceAll(ca+list, "\n", "\r\n"),
		"byte order marks":       "\ufeff" + ca + "\ufeff" + list,
		"both in UTF-16":         inUTF16(ca + list),
		"with -text":             ca + "Certificate Revocation List (CRL):\n    Signature Value:\n  30:45:02:20\n" + list,
		"comments":               "# Főtanúsítvány\n" + ca + list + "revocation_time 0\n# end",
		"a CA commented out":     commentOut(other.pem()) + ca + list,
		"from s_client":          ca + "---\nSession-ID: " + strings.Repeat("A1", 32) + "\n" + list,
		"a system's bundle":      string(system) + ca + list,
		"labeled CRL":            ca + pemText("CRL", root.list(leaf)),
		"labeled as certificate": ca + pemText("CERTIFICATE", root.list(leaf)),
	} {
		pool, err := parseCAs(input.CleanPEM([]byte(file)))
		if err != nil {
			t.Errorf("%s: refused: %v", name, err)
			continue
		}
		if _, err := leaf.cert.Verify(x509.VerifyOptions{Roots: pool}); err == nil || !strings.Contains(describeVerifyError(err), "revoked") {
			t.Errorf("%s: got %v, want the certificate revoked", name, err)
		}
	}
}

func TestParseCAs_RefusesAnAppendedListThatItCannotRead(t *testing.T) {
	const binaryData, outside = "binary data", "outside a PEM block"
	root := newSigner(t, nil, "root", 1)
	leaf := newSigner(t, root, "leaf", 7)
	ca, list, der := root.pem(), root.pemList(leaf), root.list(leaf)
	encode := base64.StdEncoding.EncodeToString
	for name, c := range map[string]struct{ file, want string }{
		"CA in UTF-16":              {inUTF16(ca) + list, binaryData},
		"list in UTF-16":            {ca + inUTF16(list), binaryData},
		"DER":                       {ca + string(der), binaryData},
		"after a label":             {ca + "certificate    " + list, outside},
		"then a good block":         {ca + "certificate    " + list + ca, outside},
		"after an unended comment":  {ca + "# end" + list, outside},
		"JSON":                      {ca + `{"crl": ` + strconv.Quote(list) + "}\n", outside},
		"bare base64":               {ca + encode(der) + "\n", outside},
		"base64 in JSON":            {ca + `{"result":"` + encode(der) + "\"}\n", outside},
		"base64 of PEM":             {ca + encode([]byte(list)), outside},
		"base64 without a line end": {strings.TrimSpace(ca) + encode(der), "PEM block"},
		"PKCS #7":                   {ca + pemText("PKCS7", []byte("0")), "openssl pkcs7"},
		"CMS":                       {ca + pemText("CMS", []byte("0")), "openssl pkcs7"},
		"cut off":                   {ca + list[:100], "incomplete"},
	} {
		if _, err := parseCAs(input.CleanPEM([]byte(c.file))); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, c.want)
		}
	}
}

// toolOutputs writes files into the directory f, each with a usable CA among the other output of a tool.
const toolOutputs = `
openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out ca -subj /CN=root
mkdir f
cat /etc/ssl/certs/ca-certificates.crt ca >bundle || cp ca bundle
cat key ca >f/with-key
openssl x509 -in ca -text >f/x509-text
openssl x509 -in ca -pubkey -modulus -fingerprint -sha256 -subject -serial >f/x509-fields
(openssl x509 -in ca -trustout -addtrust serverAuth; cat ca) >f/trusted
openssl crl2pkcs7 -nocrl -certfile bundle | openssl pkcs7 -print_certs >f/pkcs7-print
openssl crl2pkcs7 -nocrl -certfile bundle | openssl pkcs7 -print_certs -text >f/pkcs7-text
openssl pkcs12 -export -in ca -inkey key -name root -passout pass:secret -out p12
openssl pkcs12 -in p12 -passin pass:secret -nodes >f/pkcs12
openssl pkcs12 -in p12 -passin pass:secret -passout pass:secret >f/pkcs12-encrypted
(openssl ecparam -genkey -name prime256v1; openssl x509 -in ca -x509toreq -signkey key; cat ca) >f/parameters-and-request
(sed 's/^/#/' bundle; cat ca) >f/commented-out
sed 's/^/    /' bundle >f/indented
if openssl version | grep -q '^OpenSSL 3'; then
	openssl storeutl -certs bundle >f/storeutl
	(openssl rsa -in key -traditional -aes128 -passout pass:secret; cat ca) >f/encrypted-key
fi
if keytool -help; then
	keytool -list -rfc -keystore p12 -storepass secret >f/keytool-list
	keytool -exportcert -rfc -alias root -keystore p12 -storepass secret >f/keytool-export
fi`

// The check for stray data must not refuse the text that tools print around a certificate.
func TestParseCAs_AcceptsTheOutputOfTools(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil || testing.Short() {
		t.Skip("needs openssl")
	}
	script := exec.Command("sh", "-ec", toolOutputs)
	script.Dir = t.TempDir()
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	paths, _ := filepath.Glob(filepath.Join(script.Dir, "f", "*")) // the pattern is valid
	for _, path := range paths {
		file, err := input.ReadPEM(path)
		if err == nil {
			_, err = parseCAs(file)
		}
		if err != nil {
			t.Errorf("%s: %v", filepath.Base(path), err)
		}
	}
	t.Logf("read %d files", len(paths))
}
