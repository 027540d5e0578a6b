package manual_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

var (
	sampleBlock   = regexp.MustCompile("(?ms)^```text\n\\$ (raftlease [^\n]*)\n(.*?)^```$")
	wordWithDigit = regexp.MustCompile(`\S*\d\S*`)
)

// sampleJobs starts the job that the sample of the first guide shows. The others show billingJobs.
const sampleJobs = `cd "$TMPDIR"
raftlease ls --timeout 1m
raftlease run hello/report --owner 7400 --cron "@every 2s" -- true 2>/dev/null &`

// A sample is a block of text with one command and its output from a real run. The command must still print each of those
// lines, apart from the widths of columns and from words with a digit, such as times and IDs. A line that ends in … is cut there.
func TestDocuments_SamplesMatchTheOutput(t *testing.T) {
	clitest.SkipIfShort(t, "runs a cluster with jobs")
	t.Parallel()
	unit, err := os.ReadFile("../../../../deploy/systemd/raftlease.service")
	if err != nil {
		t.Fatal(err)
	}
	s := newShell(t)
	s.runBlock("sh", "PATH=/usr/local/bin/:$PATH")
	s.runBlock("ini", string(unit))
	s.send(sampleJobs)
	s.send(billingJobs)
	found := 0
	for _, text := range readDocuments(t) {
		for _, m := range sampleBlock.FindAllStringSubmatch(strings.ReplaceAll(text, "/var/lib/", "restored-"), -1) {
			found++
			s.waitForSample(m[1], m[2])
		}
	}
	s.finish()
	if found < 5 {
		t.Errorf("found only %d samples", found)
	}
}

// waitForSample repeats a command until it prints the lines of sample, because the jobs and members change their state.
func (s *shell) waitForSample(command, sample string) {
	s.t.Helper()
	var output string
	defer func() {
		if s.t.Failed() {
			s.t.Logf("%s prints:\n%s\nThe manual shows:\n%s", command, output, sample)
		}
	}()
	clitest.WaitUntil(s.t, command+" prints its sample", func() bool {
		before := len(s.output())
		s.send(command + " || :; echo The command ends.")
		s.waitFor(before, "The command ends.")
		output = s.output()[before:]
		printed := maskLines(output)
		return !slices.ContainsFunc(maskLines(sample), func(line string) bool {
			start, isCut := strings.CutSuffix(line, "…")
			return !slices.ContainsFunc(printed, func(p string) bool { return p == line || (isCut && strings.HasPrefix(p, start)) })
		})
	})
}

// maskLines returns the lines of text without the parts that differ between runs.
func maskLines(text string) (lines []string) {
	for line := range strings.Lines(wordWithDigit.ReplaceAllString(text, "N")) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines
}
