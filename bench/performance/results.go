package main

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// kith is the name of the system that the others are compared with.
const kith = "kith"

// result is the parsed output of one suite. The zero value has no figures.
type result struct {
	// header contains the lines "key: value" with one of headerKeys.
	header  map[string]string
	figures map[figureKey]figure
	// paired has the ratios that were taken round by round, by the rival's figure.
	paired map[figureKey]pairedRatio
}

// pairedRatio is the median of the ratios of all rounds, and its confidence interval.
type pairedRatio struct{ median, low, high float64 }

// headerKeys are the keys of the lines that describe a run. The first line with a key counts.
var headerKeys = regexp.MustCompile(`^(commit|build|machine|date|settings|status|software): (.*)$`)

// complete is the status of a suite that has ended without an error.
const complete = "complete"

type figureKey struct{ name, system string }

// figure is a measured value.
type figure struct {
	value float64
	unit  string // "/s" for rates
}

func (f figure) moreIsBetter() bool {
	return f.unit == "/s" || f.unit == "goroutines" || f.unit == "sockets"
}

// figureLine matches "<name>: kith <x>" and "<name>: kith <x> <rival> <y> ratio <r>". Unless an
// interval follows, the ratio is ignored: the documents compute it from the numbers that they show.
var figureLine = regexp.MustCompile(`^(.+?)(?: vs \S+)?: kith ` + valuePattern +
	`(?: (\S+) ` + valuePattern + ` ratio (\S+)(?: \((\S+) to (\S+)\))?)?$`)

const valuePattern = `([-+]?(?:[0-9.]+(?:e[-+]\d+)?|Inf|NaN))(/s| µs| ms| s| %| bytes| KiB| MiB| goroutines| sockets|)`

// parseResult parses the output of a suite and ignores its tables and notes. It fails if a figure
// has two values, as when the output of two runs is combined.
func parseResult(text string) (result, error) {
	r := result{
		header:  make(map[string]string),
		figures: make(map[figureKey]figure),
		paired:  make(map[figureKey]pairedRatio),
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if m := headerKeys.FindStringSubmatch(line); m != nil {
			if r.header[m[1]] == "" {
				r.header[m[1]] = m[2]
			}
			continue
		}

		m := figureLine.FindStringSubmatch(line)
		if m == nil {
			if strings.Contains(line, ": kith ") {
				return result{}, fmt.Errorf("malformed line %q", line)
			}
			continue
		}
		if err := r.add(figureKey{m[1], kith}, m[2], m[3]); err != nil {
			return result{}, err
		}
		if rival := m[4]; rival != "" {
			if err := r.add(figureKey{m[1], rival}, m[5], m[6]); err != nil {
				return result{}, err
			}
			r.addPaired(figureKey{m[1], rival}, m[7:10])
		}
	}
	return r, nil
}

// addPaired adds a ratio and its interval, if all three are positive numbers.
func (r result) addPaired(key figureKey, numbers []string) {
	var values [3]float64
	for i, number := range numbers {
		values[i], _ = strconv.ParseFloat(number, 64)
		if !(values[i] > 0) || math.IsInf(values[i], 0) {
			return
		}
	}
	r.paired[key] = pairedRatio{values[0], values[1], values[2]}
}

func (r result) add(key figureKey, number, unit string) error {
	value, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return fmt.Errorf("%s of %s: %w", key.name, key.system, err)
	}
	if math.IsNaN(value) || math.IsInf(value, 0) || value == 0 && unit == "/s" {
		return nil // from a window without operations: not measured
	}

	f := figure{value, strings.TrimSpace(unit)}
	if old, ok := r.figures[key]; ok && old != f {
		return fmt.Errorf("%s of %s has two values: %v and %v", key.name, key.system, old, f)
	}
	r.figures[key] = f
	return nil
}

// ratio returns how many times better kith is than rival. It returns false unless both figures are
// positive and have the same unit.
func (r result) ratio(name, rival string) (float64, bool) {
	ours, theirs := r.figures[figureKey{name, kith}], r.figures[figureKey{name, rival}]
	switch paired, isPaired := r.paired[figureKey{name, rival}]; {
	case ours.value <= 0 || theirs.value <= 0 || ours.unit != theirs.unit:
		return 0, false
	case isPaired:
		return paired.median, true
	case ours.moreIsBetter():
		return ours.value / theirs.value, true
	}
	return theirs.value / ours.value, true
}

// ratioCell returns the ratio with its interval, if it has one, and "" without a ratio.
func (r result) ratioCell(name, rival string) string {
	ratio, ok := r.ratio(name, rival)
	if !ok {
		return ""
	}
	if p, ok := r.paired[figureKey{name, rival}]; ok {
		return fmt.Sprintf("%s (%s–%s)", formatRatio(ratio), formatRatio(p.low), formatRatio(p.high))
	}
	return formatRatio(ratio)
}

// String returns the value with separators of thousands, and the unit unless the table names it.
func (f figure) String() string {
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(math.Abs(f.value), 'f', -1, 64), ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		whole = whole[:i] + "," + whole[i:]
	}

	text := strings.TrimSuffix(whole+"."+fraction, ".")
	if f.value < 0 {
		text = "-" + text
	}
	if f.unit == "" || f.moreIsBetter() {
		return text
	}
	return text + " " + f.unit
}

// formatRatio keeps two or three significant digits.
func formatRatio(ratio float64) string {
	switch {
	case ratio < 2:
		return fmt.Sprintf("%.2f", ratio)
	case ratio < 100:
		return fmt.Sprintf("%.1f", ratio)
	}
	return fmt.Sprintf("%.0f", ratio)
}
