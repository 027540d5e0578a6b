package text

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// continuationIndent starts a line that continues a row of a table.
const continuationIndent = "    "

// WrapToWidth aligns text, whose tables have cells separated by tabs, and returns lines of at most width characters.
// Unlike FitToWidth, it omits nothing but the random suffixes of owners. Only a word that is too long for any line
// exceeds the width.
func WrapToWidth(text string, width int) (lines []string) {
	var rows [][]string
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		if strings.Contains(line, "\t") {
			rows = append(rows, strings.Split(line, "\t"))
			continue
		}
		lines = slices.Concat(lines, wrapTable(rows, width), WrapLine("", line, "", width))
		rows = nil
	}
	return append(lines, wrapTable(rows, width)...)
}

// wrapTable aligns rows. Rows of two cells are labels and values. Otherwise the first row has the headings, and each
// column that does not fit moves to a line of its own below its row.
func wrapTable(rows [][]string, width int) (lines []string) {
	if len(rows) == 0 {
		return nil
	}
	headings := rows[0]
	widths := make([]int, len(headings))
	for _, row := range rows {
		for i := range row {
			if headings[i] == "HOLDER" {
				row[i] = randomSuffix.ReplaceAllString(row[i], "")
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(row[i])+columnGap)
		}
	}
	if len(headings) == 2 {
		for _, row := range rows {
			lines = append(lines, WrapLine(fmt.Sprintf("%-*s", widths[0], row[0]), row[1], strings.Repeat(" ", widths[0]), width)...)
		}
		return lines
	}
	moved := columnsToMove(headings, widths, width)
	for n, row := range rows {
		var line string
		var below []string
		for i, cell := range row {
			switch {
			case !moved[i]:
				line += fmt.Sprintf("%-*s", widths[i], cell)
			case n > 0 && cell != "-":
				below = append(below, WrapLine(continuationIndent, strings.ToLower(headings[i])+": "+cell, continuationIndent+"  ", width)...)
			}
		}
		lines = append(append(lines, strings.TrimRight(line, " ")), below...)
	}
	return lines
}

// columnsToMove chooses columns until the others fit: the last one, which has the error, and then the widest. The
// first two, which name the row and its state, always stay.
func columnsToMove(headings []string, widths []int, width int) []bool {
	total := -columnGap
	for _, w := range widths {
		total += w
	}
	moved := make([]bool, len(headings))
	for next := len(headings) - 1; total > width && next >= 0; {
		moved[next], total = true, total-widths[next]
		next = -1
		for i := 2; i < len(headings); i++ {
			if !moved[i] && (next < 0 || widths[i] >= widths[next]) {
				next = i
			}
		}
	}
	return moved
}

// WrapLine breaks text at spaces. The first line starts with first, and the others with indent.
func WrapLine(first, text, indent string, width int) (lines []string) {
	line := first
	for i, word := range strings.Split(text, " ") {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word) <= width:
			line += " " + word
		default:
			lines, line = append(lines, line), indent+word
		}
	}
	return append(lines, line)
}
