package kube

import (
	"strings"

	"github.com/raftlease/raftlease/cluster"
)

var _ cluster.Classifier = (*registry)(nil)

// IsEphemeral implements cluster.Classifier.
func (r *registry) IsEphemeral(place string) bool {
	kind, _, _ := parsePlace(place)
	return strings.EqualFold(kind, pods.kind)
}
