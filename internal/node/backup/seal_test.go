package backup

import (
	"encoding/base64"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/golden"
)

// A build with GOEXPERIMENT=boringcrypto wrote the file, and an ordinary build wrote that of TestGolden_SavedData. The
// stage fips of .ci/run opens both in the other builds, so that a service can change its build and keep its data.
func TestGolden_SavedDataSealedWithBoringCrypto(t *testing.T) {
	const content = "the lease data"
	current := seal([]byte(content), testKeys, "origin")
	text := golden.File(t, "sealed-with-boringcrypto.txt", base64.StdEncoding.AppendEncode(nil, current))
	stored, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(stored) != len(current) {
		t.Fatalf("this build writes %d bytes, and the file has %d, %v", len(current), len(stored), err)
	}
	for _, sealed := range [][]byte{current, stored} {
		for _, key := range testKeys {
			if got, err := unseal(sealed, [][keySize]byte{key}, "origin"); err != nil || string(got) != content {
				t.Errorf("got %q, %v; want %q", got, err, content)
			}
		}
	}
}
