package text

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	helpWidth = 80

	// maxHelpColumn is the last column at which a description starts. After a longer term, it starts on the next line.
	maxHelpColumn = 34
)

var (
	// helpEntry matches an indented term, such as a flag or a command, and its description.
	helpEntry = regexp.MustCompile(`^( +\S.*?  +)(\S.*)$`)

	// shellWord matches a word of a command line. Quoted text belongs to its word, because a backslash cannot continue it.
	shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
)

// FitHelp wraps a help text to 80 columns. Unindented lines are prose. Indented lines are a list of terms with
// descriptions if the first has two columns, and otherwise commands, as are all lines of the examples.
func FitHelp(text string) string {
	var fitted []string
	inExamples := false
	for lines := strings.Split(strings.ReplaceAll(text, "\t", "  "), "\n"); len(lines) > 0; {
		block := nextHelpBlock(lines)
		lines = lines[len(block):]
		if block[0] != "" && !isIndented(block[0]) {
			inExamples = block[0] == "Examples:"
		}
		switch {
		case !slices.ContainsFunc(block, func(line string) bool { return utf8.RuneCountInString(line) > helpWidth }):
			fitted = append(fitted, block...)
		case !isIndented(block[0]):
			fitted = append(fitted, wrapWords("", "", "", strings.Fields(strings.Join(block, " ")))...)
		case !inExamples && helpEntry.MatchString(block[0]):
			fitted = append(fitted, wrapEntries(block)...)
		default:
			for _, line := range block {
				fitted = append(fitted, wrapCommand(line)...)
			}
		}
	}
	return strings.Join(fitted, "\n")
}

func isIndented(line string) bool { return strings.HasPrefix(line, " ") }

// nextHelpBlock returns the start of lines: an empty line, or the longest run that is all indented or all unindented.
func nextHelpBlock(lines []string) []string {
	n := 1
	for lines[0] != "" && n < len(lines) && lines[n] != "" && isIndented(lines[n]) == isIndented(lines[0]) {
		n++
	}
	return lines[:n]
}

// wrapEntries wraps the descriptions in a list of terms. A line that starts in the column of the descriptions continues
// the previous one.
func wrapEntries(lines []string) (wrapped []string) {
	sourceIndent := strings.Repeat(" ", utf8.RuneCountInString(helpEntry.FindStringSubmatch(lines[0])[1]))
	column := min(len(sourceIndent), maxHelpColumn)
	indent := strings.Repeat(" ", column)
	for len(lines) > 0 {
		term, description := "", lines[0]
		if match := helpEntry.FindStringSubmatch(lines[0]); match != nil {
			term, description = strings.TrimRight(match[1], " "), match[2]
		}
		for lines = lines[1:]; len(lines) > 0 && strings.HasPrefix(lines[0], sourceIndent); lines = lines[1:] {
			description += lines[0]
		}
		if utf8.RuneCountInString(term)+2 > column {
			wrapped, term = append(wrapped, term), ""
		}
		wrapped = append(wrapped, wrapWords(fmt.Sprintf("%-*s", column, term), indent, "", strings.Fields(description))...)
	}
	return wrapped
}

// wrapCommand wraps a command line so that a shell still runs it. A comment moves above the command.
func wrapCommand(line string) []string {
	if utf8.RuneCountInString(line) <= helpWidth {
		return []string{line}
	}
	words := shellWord.FindAllString(line, -1)
	var comment []string
	if i := slices.Index(words, "#"); i >= 0 {
		words, comment = words[:i], wrapWords("  # ", "  # ", "", words[i+1:])
	}
	return append(comment, wrapWords("  ", "    ", ` \`, words)...)
}

// wrapWords fills lines with words. The first line starts with first and the others with indent. All lines but the last
// end with suffix.
func wrapWords(first, indent, suffix string, words []string) (lines []string) {
	if len(words) == 0 {
		return nil
	}
	line := first + words[0]
	for _, word := range words[1:] {
		if utf8.RuneCountInString(line+" "+word+suffix) > helpWidth {
			lines, line = append(lines, line+suffix), indent+word
		} else {
			line += " " + word
		}
	}
	return append(lines, line)
}
