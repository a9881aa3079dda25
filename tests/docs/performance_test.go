package docs

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// wrongRatios returns the ratios in the tables of a page that do not follow from the figures of
// their row. A column "ratio" compares the column before it with the column "kith".
func wrongRatios(page string) (wrong []string) {
	var head []string
	for line := range strings.Lines(page) {
		cells := strings.Split(strings.TrimSpace(line), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		switch {
		case len(cells) == 1:
			head = nil
			continue
		case head == nil:
			head = cells
			continue
		}

		for i, title := range head {
			if title != "ratio" || cells[i] == "" || strings.HasPrefix(cells[i], "--") {
				continue
			}
			want := number(cells[i-1]) / number(cells[slices.Index(head, "kith")])
			if head[1] == "operations per second" {
				want = 1 / want
			}

			_, decimals, _ := strings.Cut(cells[i], ".")
			if rounding := 0.501 * math.Pow10(-len(decimals)); !(math.Abs(number(cells[i])-want) <= rounding) {
				wrong = append(wrong, fmt.Sprintf("%s is %.2f in %s", cells[i], want, line))
			}
		}
	}
	return wrong
}

// number returns the value of a cell such as "1,351 ms", or NaN.
func number(cell string) float64 {
	digits, _, _ := strings.Cut(strings.ReplaceAll(cell, ",", ""), " ")
	value, err := strconv.ParseFloat(digits, 64)
	if err != nil {
		return math.NaN()
	}
	return value
}

func TestPerformanceRatios(t *testing.T) {
	const rates = "| operations per second | kith | NATS | ratio |\n|---|--:|--:|--:|\n"
	const costs = "| less is better | kith | etcd | ratio |\n|---|--:|--:|--:|\n"
	for table, want := range map[string]int{
		rates + "| puts | 16,539 | 15,610 | 1.1 |":       0,
		rates + "| puts | 16,539 | 15,610 | 0.9 |":       1,
		rates + "| puts | 16,539 | – | 1.1 |":            1,
		costs + "| killed | 18.6 ms | 1,351 ms | 72.6 |": 0,
		costs + "| killed | 18.6 ms | 1,351 ms | 0.01 |": 1,
	} {
		if got := wrongRatios(table); len(got) != want {
			t.Errorf("found %q, want %d, in\n%s", got, want, table)
		}
	}

	page, err := os.ReadFile(root + "/docs/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "| ratio |") {
		t.Error("the page has no ratios")
	}
	for _, wrong := range wrongRatios(string(page)) {
		t.Error(wrong)
	}
}
