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
			if head[1] == "operations per second" || head[1] == "more is better" {
				want = 1 / want
			}

			if !isRatio(cells[i], want) {
				wrong = append(wrong, fmt.Sprintf("%s is %.2f in %s", cells[i], want, line))
			}
		}
	}
	return wrong
}

// isRatio reports whether a cell can be the ratio of two figures with this quotient. One with an
// interval was taken round by round, and so is only near the quotient.
func isRatio(cell string, quotient float64) bool {
	ratio := number(cell)
	if _, interval, ok := strings.Cut(strings.TrimSuffix(cell, ")"), " ("); ok {
		low, high, _ := strings.Cut(interval, "–")
		return number(low) <= ratio && ratio <= number(high) && quotient/2 < ratio && ratio < 2*quotient
	}

	_, decimals, _ := strings.Cut(cell, ".")
	return math.Abs(ratio-quotient) <= 0.501*math.Pow10(-len(decimals))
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
		rates + "| puts | 20 | 10 | 2.2 (1.9–2.5) |":     0,
		rates + "| puts | 20 | 10 | 2.2 (2.3–2.5) |":     1,
		rates + "| puts | 20 | 10 | 0.5 (0.4–0.6) |":     1,
		costs + "| killed | 18.6 ms | 1,351 ms | 72.6 |": 0,
		costs + "| killed | 18.6 ms | 1,351 ms | 0.01 |": 1,
	} {
		if got := wrongRatios(table); len(got) != want {
			t.Errorf("found %q, want %d, in\n%s", got, want, table)
		}
	}

	for _, name := range []string{"docs/design/performance.md", "bench/README.md"} {
		page, err := os.ReadFile(root + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(page), "| ratio |") {
			t.Errorf("%s has no ratios", name)
		}
		for _, wrong := range wrongRatios(string(page)) {
			t.Errorf("%s: %s", name, wrong)
		}
	}
}
