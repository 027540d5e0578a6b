package raftlease

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/network/secure"
)

func TestValidate_RejectsASecretAsDirWithoutQuotingIt(t *testing.T) {
	secret := secure.New()
	err := Config{Dir: secret}.Validate()
	if err == nil || !strings.Contains(err.Error(), "Dir is a secret or key") || strings.Contains(err.Error(), secret) {
		t.Errorf("got %v", err)
	}
}

func TestValidate_AcceptsANewDirWhoseNameResemblesASecret(t *testing.T) {
	const name = "raftlease-operator-2027-01-10T01-30-00Z"
	for _, dir := range []string{filepath.Join(t.TempDir(), name, "data"), "./" + name, "../" + name} {
		if err := (Config{Dir: dir}).Validate(); err != nil && strings.Contains(err.Error(), "Dir is") {
			t.Errorf("%s: %v", dir, err)
		}
	}
}
