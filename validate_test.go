package raftlease

import (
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
