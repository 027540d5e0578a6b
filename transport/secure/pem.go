package secure

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// PEM returns what any other TLS client needs to call nodes that have the secret text:
// the name under which they serve, which the client has to use as that of the host, and
// in one file a certificate by which it proves to be p, its key, and the certificate that all
// nodes show, as the authority to believe.
func PEM(p Peer, text string) (name string, file []byte, err error) {
	theirs, err := For(p, text)
	if err != nil {
		return "", nil, err
	}
	caller, err := parse(theirs)
	if err != nil {
		return "", nil, err
	}
	nodes, err := parse(text)
	if err != nil {
		return "", nil, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(caller.callerKey())
	if err != nil {
		return "", nil, fmt.Errorf("key of %s: %w", p.Noun(), err)
	}
	all := newKeys(nodes)
	var b bytes.Buffer
	for _, block := range []pem.Block{
		{Type: "CERTIFICATE", Bytes: newKeys(caller).caller.Certificate[0]},
		{Type: "PRIVATE KEY", Bytes: key},
		{Type: "CERTIFICATE", Bytes: all.server.Certificates[0].Certificate[0]},
	} {
		if err := pem.Encode(&b, &block); err != nil {
			return "", nil, err
		}
	}
	return all.name + domain, b.Bytes(), nil
}
