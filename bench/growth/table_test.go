package growth

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// column is a kind of cost.
type column struct {
	name string
	of   func(cost) float64
	// Smaller values count as floor, so that one stray heartbeat or entry marks nothing.
	floor float64
}

var columns = []column{
	{"allocations", func(c cost) float64 { return c.allocations }, 1},
	{"bytes allocated", func(c cost) float64 { return c.allocated }, 100},
	{"bytes sent", func(c cost) float64 { return c.sent }, 20},
	{"log entries", func(c cost) float64 { return c.entries }, 0.02},
	{"CPU, µs", func(c cost) float64 { return c.cpuMicros }, 1},
}

// grows reports whether a value is more than three times one before it.
func (c column) grows(costs []cost) bool {
	for i, larger := range costs {
		for _, smaller := range costs[:i] {
			if c.of(larger) > 3*max(c.of(smaller), c.floor) {
				return true
			}
		}
	}
	return false
}

func (c column) cell(costs []cost) string {
	var values []string
	for _, cost := range costs {
		values = append(values, number(c.of(cost)))
	}

	text := strings.Join(values, " / ")
	if c.grows(costs) {
		return "**" + text + "**"
	}
	return text
}

// number formats v with two or three digits.
func number(v float64) string {
	switch {
	case v >= 1e6:
		return number(v/1e6) + "M"
	case v >= 1e3:
		return number(v/1e3) + "k"
	case v >= 10 || v < 0.01:
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 2, 64)
}

// row is an operation with its costs for one item, from the smallest size to the largest.
type row struct {
	operation
	costs []cost
}

func (r row) String() string {
	text := fmt.Sprintf("| %s | %d |", r.name, r.usual)
	for _, c := range columns {
		text += " " + c.cell(r.costs) + " |"
	}
	return text + "\n"
}

func header() string {
	text := "| operation | usual n |"
	for _, c := range columns {
		text += " " + c.name + " |"
	}
	return text + "\n|---|" + strings.Repeat("--:|", len(columns)+1) + "\n"
}

// causes returns a table of the rows that are marked or known to grow, "" if there are none.
func causes(rows []row) (text string) {
	for _, r := range rows {
		if r.cause != "" || slices.ContainsFunc(columns, func(c column) bool { return c.grows(r.costs) }) {
			text += fmt.Sprintf("| %s | %s |\n", r.name, cmp.Or(r.cause, "Not known."))
		}
	}

	if text == "" {
		return ""
	}
	return "\n| cost that grows | cause |\n|---|---|\n" + text
}

// table returns the rows, and the causes of their growth.
func table(rows []row) string {
	text := header()
	for _, r := range rows {
		text += r.String()
	}
	return text + causes(rows)
}

func TestMarks(t *testing.T) {
	for want, v := range map[string][3]float64{
		"10 / 20 / 30":        {10, 20, 30},
		"**10 / 20 / 31**":    {10, 20, 31},
		"**90 / 10 / 40**":    {90, 10, 40},
		"0 / 0.25 / 2":        {0, 0.25, 2},
		"**0 / 1.5k / 120M**": {0, 1500, 120e6},
	} {
		costs := []cost{{allocations: v[0]}, {allocations: v[1]}, {allocations: v[2]}}
		if got := columns[0].cell(costs); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
