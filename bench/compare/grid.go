package main

import (
	"slices"
	"strings"
)

// grid holds measurements of type M, with a row for each system and a column for each load. Each of its Markdown tables
// shows one quantity, so that a cell has one number.
type grid[M any] struct {
	loads []string
	rows  []gridRow[M]
}

type gridRow[M any] struct {
	title  string
	byLoad [][]M // for each load, the measurement of each round; shorter if the system lacks the last loads
}

// addRounds adds the row of a system. rounds has, for each round, the measurement of each load.
func (g *grid[M]) addRounds(title string, rounds [][]M) {
	row := gridRow[M]{title, make([][]M, len(rounds[0]))}
	for _, round := range rounds {
		for i, m := range round {
			row.byLoad[i] = append(row.byLoad[i], m)
		}
	}
	g.rows = append(g.rows, row)
}

// formatMedians returns a table with the median of value over the rounds.
func (g *grid[M]) formatMedians(caption string, format func(float64) string, value func(M) float64) string {
	return g.formatTable(caption, g.loads, func(rounds []M) []string { return []string{format(median(rounds, value))} })
}

// formatWithRanges returns the table of formatMedians, and a second one with the lowest and the highest value.
func (g *grid[M]) formatWithRanges(caption string, format func(float64) string, value func(M) float64) string {
	var columns []string
	for _, l := range g.loads {
		columns = append(columns, l+": lowest", "highest")
	}
	return g.formatMedians(caption, format, value) + g.formatTable("The range of the rounds", columns, func(rounds []M) []string {
		var values []float64
		for _, m := range rounds {
			values = append(values, value(m))
		}
		return []string{format(slices.Min(values)), format(slices.Max(values))}
	})
}

// formatTable returns a table under its caption. cellsOf returns the cells of one system and one load.
func (g *grid[M]) formatTable(caption string, columns []string, cellsOf func(rounds []M) []string) string {
	text := "\n" + caption + ":\n\n| | " + strings.Join(columns, " | ") + " |\n|---|" + strings.Repeat("---|", len(columns)) + "\n"
	for _, row := range g.rows {
		var cells []string
		for _, rounds := range row.byLoad {
			cells = append(cells, cellsOf(rounds)...)
		}
		text += "| " + row.title + " | " + strings.Join(cells, " | ") + " |" + strings.Repeat(" |", len(columns)-len(cells)) + "\n"
	}
	return text
}
