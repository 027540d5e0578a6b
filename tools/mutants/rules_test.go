package main

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/tools/overlay"
)

// A change to the patched code must update the patches.
func TestMutants_PatchesApply(t *testing.T) {
	for _, m := range mutants {
		if _, err := overlay.Apply("../..", m.patches); err != nil {
			t.Errorf("rule %d: %v", m.rule, err)
		}
	}
}

func TestMutants_CoverEveryRule(t *testing.T) {
	text, err := os.ReadFile("../../spec/protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rules, _ := strings.Cut(string(text), "\n## The rules\n")
	rules, _, _ = strings.Cut(rules, "\n## ")
	count := map[int]int{}
	for _, m := range mutants {
		count[m.rule]++
	}
	rows := regexp.MustCompile(`(?m)^\| (\d+) \|`).FindAllStringSubmatch(rules, -1)
	if len(rows) != len(mutants) {
		t.Errorf("%d mutants for the %d rules of spec/protocol.md", len(mutants), len(rows))
	}
	for _, row := range rows {
		if n, _ := strconv.Atoi(row[1]); count[n] != 1 {
			t.Errorf("%d mutants of rule %d, want one", count[n], n)
		}
	}
}
