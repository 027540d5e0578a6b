package architecture

import (
	"fmt"
	"slices"
	"strings"
)

// Layers lists the folders of internal/, from the top down. A package in one of them may import only from its own and from
// later ones. internal/README.md describes them in this order.
var Layers = []string{"testkit", "hosted", "nodeconfig", "node", "membership", "consensus", "disk", "leases", "jobstate", "network", "base"}

// CheckLayers returns the rules for internal packages that are outside Layers, or that allow an upward import.
func CheckLayers(rules []ImportRule) (violations []string) {
	for _, r := range rules {
		own, isInternal := layerOf(r.Path)
		if isInternal && own < 0 {
			violations = append(violations, fmt.Sprintf("%s is in no layer: move it into one of %v", r.Path, Layers))
		}
		for _, allowed := range r.Allowed {
			if other, _ := layerOf(allowed); other >= 0 && other < own {
				violations = append(violations, fmt.Sprintf("%s may not import %s, which is in a higher layer", r.Path, allowed))
			}
		}
	}
	return violations
}

// layerOf returns the index in Layers of the folder that contains path, or -1.
func layerOf(path string) (index int, isInternal bool) {
	rest, isInternal := strings.CutPrefix(path, "internal/")
	if !isInternal {
		return -1, false
	}
	folder, _, _ := strings.Cut(rest, "/")
	return slices.Index(Layers, folder), true
}
