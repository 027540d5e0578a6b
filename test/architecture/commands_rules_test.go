package architecture

import (
	"fmt"
	"maps"
	"slices"
)

const (
	commandMain    = module + "/cmd/raftlease"
	commandGroups  = commandMain + "/internal/commands" // has one package for each group of commands
	commandHarness = commandMain + "/internal/clitest"
)

// CheckCommand returns the imports in g that break the structure of the command. Only main, the list of commands and
// the test harness may import a group, so no group depends on another, not even through a shared package. Only tests, which g
// leaves out, may import the test harness.
func CheckCommand(g Graph) (violations []string) {
	for _, pkg := range slices.Sorted(maps.Keys(g)) {
		for _, imported := range g[pkg] {
			chain := formatChain(relativePath(pkg), relativePath(imported))
			switch {
			case isWithin(imported, commandGroups) && !slices.Contains([]string{commandMain, commandGroups, commandHarness}, pkg):
				violations = append(violations, fmt.Sprintf("%s: no package may import a group of commands; move the common code into a shared package", chain))
			case imported == commandHarness:
				violations = append(violations, fmt.Sprintf("%s: only tests may import the test harness", chain))
			}
		}
	}
	return violations
}
