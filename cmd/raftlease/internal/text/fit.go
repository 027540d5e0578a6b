package text

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	columnGap      = 2 // spaces between two columns
	minColumnWidth = 8 // a column is not shortened below this width
)

// randomSuffix matches the suffix that lease.Run appends to an owner. When a cell is too wide, this suffix is removed
// first.
var randomSuffix = regexp.MustCompile(`(/[A-Z2-7]{8})+\b`)

// FitToWidth aligns text, whose tables have cells separated by tabs, and returns lines of at most width
// characters. It shortens names and owners first, so that tokens and times stay whole, and marks
// every cut with an ellipsis.
func FitToWidth(text string, width int) []string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for start := 0; start < len(lines); start++ {
		end := start
		for end < len(lines) && strings.Contains(lines[end], "\t") {
			end++
		}
		if end > start {
			fitTable(lines[start:end], width)
			start = end
		}
	}
	for i, l := range lines {
		if r := []rune(l); len(r) > width {
			lines[i] = string(r[:width-1]) + "…"
		}
	}
	return lines
}

// fitTable aligns the rows of one table in place. The first row has the headings.
func fitTable(rows []string, width int) {
	headings := strings.Split(rows[0], "\t")
	widths := make([]int, len(headings))
	total := columnGap * (len(headings) - 1)
	for _, r := range rows {
		for i, cell := range strings.SplitN(r, "\t", len(headings)) {
			more := max(utf8.RuneCountInString(cell)-widths[i], 0)
			widths[i], total = widths[i]+more, total+more
		}
	}
	for ; total > width; total-- {
		widest := -1
		for i, h := range headings {
			if slices.Contains([]string{"NAME", "OWNER", "NEXT", "JOB", "LAST ERROR"}, h) && widths[i] > minColumnWidth && (widest < 0 || widths[i] >= widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
	}
	for n, r := range rows {
		var b strings.Builder
		for i, cell := range strings.SplitN(r, "\t", len(headings)) {
			if headings[i] != "NAME" && utf8.RuneCountInString(cell) > widths[i] {
				cell = randomSuffix.ReplaceAllString(cell, "…")
			}
			cell = shorten(cell, widths[i])
			b.WriteString(cell + strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+columnGap))
		}
		rows[n] = strings.TrimRight(b.String(), " ")
	}
}

// shorten cuts out the middle of text. The end is kept because it tells shards and processes apart.
func shorten(text string, width int) string {
	r := []rune(text)
	if len(r) <= width {
		return text
	}
	head := (width - 1) / 2
	return string(r[:head]) + "…" + string(r[len(r)-(width-1-head):])
}
