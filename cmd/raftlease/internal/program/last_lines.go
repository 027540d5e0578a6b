package program

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/base/redact"
)

// maxSearched is the end of the output, without its frames, that is searched for credentials. The search delays the end of a run.
const maxSearched = 32 << 10

// The lines of a stack trace in the languages that print it after the message.
const (
	atFrame  = `[ \t]+at .*(?:[)\]>]|:(?:line )?\d+)(?: \{|,)?|[ \t]+\.\.\. \d+ .*` // Node.js, Java and .NET
	phpFrame = `#\d+ (?:/|\[internal|\{main).*`
	goFrame  = `\n?goroutine \d+ .*\]:|(?:[^\s(]+(?:\(.*)?|created by .*)\n\t\S+\.(?:go|s):\d+(?: .*)?|\.\.\.\d+ frames.*`
)

var (
	stackFrames = regexp.MustCompile(`(?m)(?:^(?:` + atFrame + `|` + phpFrame + `|` + goFrame + `)\r?(?:\n|\z))+`)
	sourceLine  = regexp.MustCompile(`[\w.-]+\.[a-z]+(?::\d+|\(\d+\))`) // job.js:2 or job.php(2)
	// runtimeFrame matches a frame of Java's own library or of Go's runtime, which is the same for every error of its kind.
	runtimeFrame = regexp.MustCompile(`at (?:java|jdk)\.\w+/.*|[\t/]runtime/\S+`)
)

// lastLines returns the lines that StderrTap.Finish describes. isCut says that text lacks the start of the output.
func lastLines(text string, isCut bool, size int) string {
	text = redact.TerminalCodes(text) // they must not count against size
	isLong := len(text) > size
	if isLong {
		text = stackFrames.ReplaceAllStringFunc(text, firstPlace)
	}
	if len(text) > maxSearched {
		text, isCut = text[len(text)-maxSearched:], true
	}
	text = redact.Credentials(text, os.Environ()) // before a line is dropped, which may have the key of a password in the next
	if isCut {
		text = shortenCutLine(text, size)
	}
	lines := strings.FieldsFunc(strings.ToValidUTF8(text, "\uFFFD"), func(r rune) bool { return r == '\n' || r == '\r' })
	if isLong {
		lines = limitProperties(lines, size/3)
	}
	kept, dropped := joinLast(lines, size)
	if dropped == 0 {
		return kept
	}
	// If the output ends in a long indented block, the line above that block says what has failed.
	head := len(lines) - 1
	for head > 0 && isIndented(lines[head]) {
		head--
	}
	if heading := strings.TrimSpace(lines[head]); head < dropped && len(heading) <= size/3 && !isIndented(lines[head]) {
		kept, _ = joinLast(lines[head+1:], size-len(heading))
		return heading + "\n…\n" + kept
	}
	return "…\n" + kept
}

// joinLast joins the last lines that fit into size bytes, and at least one. dropped is the number of the others.
func joinLast(lines []string, size int) (kept string, dropped int) {
	for i, line := range slices.Backward(lines) {
		longer := strings.TrimSpace(strings.TrimSpace(line) + "\n" + kept)
		if kept != "" && !standsForFrames(kept) && len(longer) > size { // the line before the frames is the message
			return kept, i + 1
		}
		kept = longer
	}
	return kept, 0
}

func isIndented(line string) bool { return line[0] == ' ' || line[0] == '\t' }

// firstPlace shortens frames to the innermost place in the program, without which "nil pointer dereference" says little.
func firstPlace(frames string) string {
	for _, candidates := range []string{runtimeFrame.ReplaceAllString(frames, ""), frames} {
		if place := sourceLine.FindString(candidates); place != "" {
			return "… at " + place + "\n"
		}
	}
	return "…\n"
}

// standsForFrames reports whether text starts with a result of firstPlace.
func standsForFrames(text string) bool {
	return text == "…" || strings.HasPrefix(text, "…\n") || strings.HasPrefix(text, "… at ")
}

// shortenCutLine drops the first line, whose start is missing, because it may begin with the rest of a credential. If that is
// the only line, the whole words in its last size bytes stay.
func shortenCutLine(text string, size int) string {
	lineEnd := strings.IndexAny(text+"\n", "\r\n")
	if rest := text[lineEnd:]; strings.TrimSpace(rest) != "" {
		return rest
	}
	return strings.TrimLeftFunc(text[max(lineEnd-size, 0):], func(r rune) bool { return !strings.ContainsRune(" \t\r\n", r) })
}

// limitProperties keeps only size bytes of the indented lines after stack frames. Node.js prints the properties of an error
// there, which would displace its message. The message of a nested error stays.
func limitProperties(lines []string, size int) []string {
	var kept []string
	inTrace, room := false, size
	for i, line := range lines {
		isMessage := i+1 < len(lines) && standsForFrames(lines[i+1])
		switch {
		case standsForFrames(line):
			inTrace = true
		case !isIndented(line):
			inTrace, room = false, size
		case inTrace && !isMessage:
			hadRoom := room >= 0
			room -= len(strings.TrimSpace(line)) + 1
			if room < 0 && hadRoom {
				kept = append(kept, "...")
			}
			if room < 0 {
				continue
			}
		}
		kept = append(kept, line)
	}
	return kept
}
