package rpc

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Released clients take an unknown code for an unknown outcome, and search for these sentences, so a refusal keeps both
// beside its reason.
func TestRefusal_KeepsItsCodeAndSentence(t *testing.T) {
	const otherCluster = "correct the address; or, if all disks of the cluster were lost and it was formed anew, start the caller again"
	r := httptest.NewRequest(http.MethodPost, "/raftlease.v1.LeaseService/Acquire", nil)
	r.Header.Set(clusterHeader, "ours")
	refuseIn := func(cluster string) error {
		cfg := &ServerConfig{ClusterID: func() string { return cluster }}
		return cfg.matchCluster(httptest.NewRecorder(), r)
	}
	for reason, c := range map[Reason]struct {
		err       error
		code      pb.ErrorCode
		sentences []string
	}{
		OtherCluster:  {refuseIn("theirs"), pb.ErrorCode_ERROR_CODE_CLOSED, []string{otherCluster}},
		NoCluster:     {refuseIn(""), pb.ErrorCode_ERROR_CODE_CLOSED, []string{"this node has not joined a cluster yet", otherCluster}},
		NoCredentials: {authorize(r), pb.ErrorCode_ERROR_CODE_DENIED, []string{"an unauthenticated peer ("}},
	} {
		if ReasonOf(c.err) != reason || Detail(c.err).GetCode() != c.code {
			t.Errorf("got %v, want the code %v and the reason %s", Detail(c.err), c.code, reason)
		}
		for _, sentence := range c.sentences {
			if !strings.Contains(c.err.Error(), sentence) {
				t.Errorf("%s: %q lacks %q", reason, c.err, sentence)
			}
		}
	}
}
