package secure

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// PEM exports the credentials that [For] derives for p from the node secret text, for other TLS clients
// such as curl.
//
// name is the host name that the client must use for the nodes (the TLS server name). file contains
// three PEM blocks: the client's certificate, its private key, and the nodes' certificate, which the
// client must trust as its CA. Protect file like a secret.
func PEM(p Peer, text string) (name string, file []byte, err error) {
	derived, err := For(p, text)
	if err != nil {
		return "", nil, err
	}
	caller, err := parseSecret(derived)
	if err != nil {
		return "", nil, err
	}
	nodeSecret, err := parseSecret(text)
	if err != nil {
		return "", nil, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(caller.callerKey())
	if err != nil {
		return "", nil, fmt.Errorf("encode the key of %s: %w", p.Noun(), err)
	}
	nodeKeys := newKeySet(nodeSecret)
	var b bytes.Buffer
	for _, block := range []pem.Block{
		{Type: "CERTIFICATE", Bytes: newKeySet(caller).callerCert.Certificate[0]},
		{Type: "PRIVATE KEY", Bytes: key},
		{Type: "CERTIFICATE", Bytes: nodeKeys.serverConfig.Certificates[0].Certificate[0]},
	} {
		if err := pem.Encode(&b, &block); err != nil {
			return "", nil, err
		}
	}
	return nodeKeys.sniLabel + domainSuffix, b.Bytes(), nil
}
