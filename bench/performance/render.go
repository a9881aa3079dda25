package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// results maps the names of suites to their results. A suite that has not run is missing.
type results map[string]result

// notMeasured stands for a figure that the results lack.
const notMeasured = "–"

// sections returns the generated texts of the documents, by the names of their markers.
func (all results) sections() map[string]string {
	sections := map[string]string{
		"build":    all.build(),
		"settings": all.settings(),
		"headline": all.headline(),
	}
	for _, t := range tables {
		sections[t.name] = t.render(all[t.suite])
	}
	return sections
}

// names returns the name of the figure for each number of callers.
func names(figure string, callers []int) []string {
	if len(callers) == 0 {
		return []string{figure}
	}

	var all []string
	for _, n := range callers {
		all = append(all, fmt.Sprintf("%s c=%d", figure, n))
	}
	return all
}

func (r result) cell(name, system string) string {
	if f, ok := r.figures[figureKey{name, system}]; ok {
		return f.String()
	}
	return notMeasured
}

// render returns the table in Markdown. Its first heading says whether more or less is better.
func (t table) render(r result) string {
	hasCallers := len(t.rows[0].callers) > 0
	head := []string{"less is better"}
	if first := r.figures[figureKey{t.rows[0].figure, kith}]; hasCallers || first.unit == "/s" {
		head[0] = "operations per second"
	} else if first.moreIsBetter() {
		head[0] = "more is better"
	}
	if hasCallers {
		head = append(head, "callers")
	}
	head = append(head, kith)
	for _, rival := range t.rivals {
		head = append(head, rivalNames[rival], "ratio")
	}

	var lines [][]string
	for _, row := range t.rows {
		for i, name := range names(row.figure, row.callers) {
			cells := []string{""}
			if i == 0 {
				cells[0] = row.label
			}
			if hasCallers {
				cells = append(cells, strconv.Itoa(row.callers[i]))
			}

			cells = append(cells, r.cell(name, kith))
			for _, rival := range t.rivals {
				theirs, ratio := "", ""
				if rival != row.without {
					theirs, ratio = r.cell(name, rival), r.ratioCell(name, rival)
				}
				cells = append(cells, theirs, ratio)
			}
			lines = append(lines, cells)
		}
	}
	return markdown(head, lines, "--:")
}

// missing returns the figures that the tables of a suite need, also the secondary ones, and r lacks.
func (r result) missing(suite string) (missing []string) {
	for _, t := range slices.Concat(tables, secondary) {
		if t.suite != suite {
			continue
		}
		for _, row := range t.rows {
			for _, name := range names(row.figure, row.callers) {
				for _, system := range append([]string{kith}, t.rivals...) {
					if system != row.without && r.cell(name, system) == notMeasured {
						missing = append(missing, name+" of "+system)
					}
				}
			}
		}
	}
	return missing
}

// markdown returns a table. All columns but the first have this alignment.
func markdown(head []string, lines [][]string, align string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s |\n", strings.Join(head, " | "))
	fmt.Fprintf(&b, "|---|%s\n", strings.Repeat(align+"|", len(head)-1))
	for _, cells := range lines {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	return b.String()
}

// build describes what was measured where. If the suites differ, it names those with each value,
// except for the most common one.
func (all results) build() string {
	var lines [][]string
	for _, key := range []string{"commit", "build", "machine", "date"} {
		var values []string
		suitesOf := make(map[string][]string)
		for _, s := range suites {
			if value := all[s.name].header[key]; value != "" {
				if suitesOf[value] == nil {
					values = append(values, value)
				}
				suitesOf[value] = append(suitesOf[value], s.name)
			}
		}

		if len(values) > 1 {
			slices.SortStableFunc(values, func(a, b string) int { return len(suitesOf[a]) - len(suitesOf[b]) })
			suitesOf[values[len(values)-1]] = []string{"the other suites"}
			for i, value := range values {
				values[i] = fmt.Sprintf("%s (%s)", value, strings.Join(suitesOf[value], ", "))
			}
		}
		lines = append(lines, []string{key, cmp.Or(strings.Join(values, "; "), notMeasured)})
	}

	var rivals []string
	for _, s := range suites {
		for name := range strings.SplitSeq(all[s.name].header["software"], ", ") {
			if strings.Contains(name, " ") && !slices.Contains(rivals, name) { // Go's version has no space
				rivals = append(rivals, name)
			}
		}
	}
	lines = append(lines, []string{"compared with", cmp.Or(strings.Join(rivals, ", "), notMeasured)})
	return markdown([]string{"measured", ""}, lines, "---")
}

// settings lists the flags of each suite.
func (all results) settings() string {
	var lines [][]string
	for _, s := range suites {
		header := all[s.name].header
		name, settings := s.name, ""
		if header["settings"] != "" {
			settings = "`" + header["settings"] + "`"
		}

		switch header["status"] {
		case complete:
		case "":
			name += " (**not measured**)"
		default:
			name += " (**incomplete**)"
		}
		lines = append(lines, []string{name, settings})
	}
	return markdown([]string{"suite", "settings"}, lines, "---")
}

// comparison compares the results, before rounding, with all targets, ceilings and goals.
func (all results) comparison() string {
	return "\nRatios that releases keep:\n\n" + all.targets(targets) +
		"\nCeilings:\n\n" + all.ceilings(ceilings) +
		"\nGoals, which are not requirements:\n\n" + all.targets(goals)
}

// targets lists the ratios that releases keep, and marks those that the results miss.
func (all results) targets(targets []target) string {
	var lines [][]string
	for _, goal := range targets {
		suite := suiteOf(goal.figure)
		var callers, ratios []string
		for _, n := range goal.callers {
			callers = append(callers, strconv.Itoa(n))
		}

		for i, name := range names(goal.figure, goal.callers) {
			text := strconv.FormatFloat(goal.ratios[i], 'f', -1, 64)
			if ratio, ok := all[suite].ratio(name, goal.rival); !ok {
				text += " (not measured)"
			} else if ratio < goal.ratios[i] {
				text = "**" + text + " (missed)**"
			}
			ratios = append(ratios, text)
		}
		lines = append(lines, []string{
			rivalNames[goal.rival], goal.figure, strings.Join(callers, " / "), strings.Join(ratios, " / "),
		})
	}
	return markdown([]string{"to", "figure", "callers", "at least"}, lines, "---")
}

// ceilings lists the values that figures stay below, and marks those that the results miss.
func (all results) ceilings(ceilings []ceiling) string {
	var lines [][]string
	for _, c := range ceilings {
		text := c.limit.String()
		if f, ok := all[suiteOf(c.figure)].figures[figureKey{c.figure, kith}]; !ok {
			text += " (not measured)"
		} else if f.value >= c.limit.value {
			text = "**" + text + " (missed)**"
		}
		lines = append(lines, []string{c.figure, text})
	}
	return markdown([]string{"figure", "below"}, lines, "---")
}

// suiteOf returns the suite that has a row with this figure, or "" if there is none.
func suiteOf(figure string) string {
	for _, t := range slices.Concat(tables, secondary) {
		if slices.ContainsFunc(t.rows, func(r row) bool { return r.figure == figure }) {
			return t.suite
		}
	}
	return ""
}

// headline returns the figures of the README.
func (all results) headline() string {
	var lines [][]string
	for _, row := range []struct{ label, suite, figure string }{
		{"writes per second, 64 callers", "kv", "puts leader c=64"},
		{"Raft leader killed to first write, default settings", "kv", "leader killed to first write"},
		{"lock holder killed to next grant, default settings", "lock", "holder killed to next grant"},
		{"lock holder silent to next grant, both tuned to sessions of 1 s", "lock", holderSilent},
	} {
		r := all[row.suite]
		library := "" // it has no locks, and is not killed
		if strings.HasPrefix(row.figure, "puts") {
			library = r.cell(row.figure, "dragonboat")
		}
		lines = append(lines, []string{row.label, r.cell(row.figure, kith), library, r.cell(row.figure, "etcd")})
	}

	where := "three nodes on one machine"
	if cpus, _, ok := strings.Cut(all["kv"].header["machine"], " ("); ok {
		where += " with " + cpus
	}
	head := []string{where, "kith, embedded", "dragonboat, embedded", "etcd, a server"}
	return markdown(head, lines, "--:")
}
