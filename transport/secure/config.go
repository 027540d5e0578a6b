package secure

import (
	"crypto/tls"
	"errors"
	"fmt"
)

// ConfigError says what is wrong with a setting, without showing a secret.
type ConfigError struct {
	Field string // Secret or TLS
	Is    Description
	Want  string
}

// Description is what people may be told of a setting.
type Description string

// Error implements error.
func (e *ConfigError) Error() string { return fmt.Sprintf("%s is %s, want %s", e.Field, e.Is, e.Want) }

// Choose returns the credentials of a node, or of a client, that has been given a
// secret, a source of TLS configurations (see NewCertificates), or neither: then they
// are nil. The error is a *ConfigError.
func Choose(node bool, secret string, config func() (*tls.Config, error), warn func(error)) (Credentials, error) {
	switch {
	case secret != "" && config != nil:
		return nil, &ConfigError{"TLS", "set beside Secret", "one of them"}
	case secret != "":
		s, err := newSecrets(secret, node)
		if err != nil {
			return nil, err
		}
		return s, nil
	case config != nil:
		c, err := NewCertificates(config, warn)
		if err == nil && !node {
			err = c.mayDial()
		}
		if err != nil {
			return nil, &ConfigError{"TLS", "not usable", "certificates of this cluster: " + err.Error()}
		}
		return c, nil
	}
	return nil, nil
}

// ErrNoSecret is the answer to a new secret where there was none.
var ErrNoSecret = errors.New("this process was started without a secret: start it anew with one")

// Replace gives c another secret.
func Replace(c Credentials, secret string) error {
	if s, ok := c.(*Secrets); ok {
		return s.Set(secret)
	}
	return ErrNoSecret
}
