package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

// A result is what a case sends to the parent process.
type result struct {
	Rows           []row
	ConnectionCost connectionCost // Zero unless the case measured it.
}

// A row belongs to the table with the given title. All rows of a table have the same columns.
type row struct {
	Table string
	Cells []cell
}

type cell struct{ Column, Text string }

func text(column, format string, values ...any) cell {
	return cell{column, fmt.Sprintf(format, values...)}
}

func oneRow(table string, cells ...cell) result { return result{Rows: []row{{table, cells}}} }

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func (r row) String() string {
	var parts []string
	for _, c := range r.Cells {
		parts = append(parts, c.Column+": "+c.Text)
	}
	return strings.Join(parts, "; ")
}

func markdown(rows []row) string {
	var out strings.Builder
	line := func(r row, part func(cell) string) {
		for _, c := range r.Cells {
			fmt.Fprintf(&out, "| %s ", part(c))
		}
		out.WriteString("|\n")
	}
	for i, first := range rows {
		if slices.ContainsFunc(rows[:i], func(r row) bool { return r.Table == first.Table }) {
			continue
		}
		fmt.Fprintf(&out, "\n## %s\n\n", first.Table)
		line(first, func(c cell) string { return c.Column })
		fmt.Fprintf(&out, "| --- |%s\n", strings.Repeat(" ---: |", len(first.Cells)-1))
		for _, r := range rows {
			if r.Table == first.Table {
				line(r, func(c cell) string { return c.Text })
			}
		}
	}
	return out.String()
}
