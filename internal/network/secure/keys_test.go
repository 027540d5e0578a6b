package secure

import (
	"encoding/hex"
	"testing"
)

// Saved lease data must keep opening, so the derivation must not change. Only node secrets give a key.
func TestStorageKeys(t *testing.T) {
	text := secret{role: Member, seed: [seedSize]byte{1}}.text()
	node, err := ForNode(text + " " + New())
	if err != nil {
		t.Fatal(err)
	}
	const want = "c4bc1427cd4a58e8e37f229906bb662509e7419ee63fe071243130ac8ef1b028"
	if keys := StorageKeys(node); len(keys) != 2 || hex.EncodeToString(keys[0][:]) != want || keys[1] == keys[0] {
		t.Errorf("got %x, want %s and another key", keys, want)
	}
	derived, err := For(Peer{Role: Operator}, text)
	if err != nil {
		t.Fatal(err)
	}
	operator, err := ForClient(derived)
	if err != nil {
		t.Fatal(err)
	}
	if keys := append(StorageKeys(operator), StorageKeys(nil)...); len(keys) != 0 {
		t.Errorf("credentials without a node secret have the keys %x", keys)
	}
}
