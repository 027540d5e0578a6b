package membership

import (
	"testing"
)

func TestLocalNode_PrefersBetterSourceOfAddress(t *testing.T) {
	_, recorded := newRegistry()
	n := newLocalNode(&Config{Listen: ":7400", Cluster: recorded}, nil)
	check := func(after, want string) {
		t.Helper()
		if n.address != want {
			t.Errorf("after %s: the address is %q, want %q", after, n.address, want)
		}
	}
	n.recordSeenAddress("10.0.0.2:7400", "127.0.0.6")
	n.recordSeenAddress("10.0.0.2:7400", "10.0.0.2")
	check("a peer saw its own sidecar", "")
	n.recordSeenAddress("10.0.0.2:7400", "10.0.0.1")
	check("a peer saw this host", "10.0.0.1:7400")
	n.recordOwnAddress("alias:7400")
	check("an unlisted address led here", "10.0.0.1:7400")
	n.recordLookup(lookupResult{addresses: []string{"a:7400", "alias:7400"}})
	n.recordOwnAddress("a:7400")
	n.recordOwnAddress("alias:7400")
	check("two listed addresses led here", "a:7400")
}

func TestLocalNode_AcceptsOnlyFounderAddressFromPeer(t *testing.T) {
	n := newLocalNode(&Config{Listen: "0.0.0.0:7400", Cluster: threeFounders}, nil)
	for _, seen := range []string{"z:7400", "a:7400", "c:7400"} {
		n.recordSeenAddress("b:7400", seen)
	}
	if _, own := n.knownAddresses(); own != "a:7400" {
		t.Errorf("the address is %q, want the first founder's address that a peer reported", own)
	}
}
