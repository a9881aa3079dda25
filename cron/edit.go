package cron

import (
	"maps"
	"regexp"
	"slices"
)

// keptJobs returns the names of the scheduled jobs whose lines an edit has made invalid, by the
// number of the invalid line. The argument before holds the lines before the edit.
//
// Lines have no identity, so this is a heuristic. An invalid line stands for the most similar job
// that has vanished, unless it names another function, or a valid new line is more similar to that
// job. Otherwise a job would run beside its own new version.
func keptJobs(before, after []line, entries map[string]*entry) map[int]string {
	vanished := maps.Clone(entries)
	maps.DeleteFunc(vanished, func(_ string, e *entry) bool { return e.removed })
	var invalid, added []line
	for _, l := range after {
		switch {
		case l.job != nil && vanished[l.job.name] != nil:
			delete(vanished, l.job.name)
		case l.job != nil:
			added = append(added, l)
		case l.err != nil && !l.variable:
			invalid = append(invalid, l)
		}
	}

	byText := make(map[string][]string)
	for _, name := range slices.Sorted(maps.Keys(vanished)) {
		byText[vanished[name].text] = append(byText[vanished[name].text], name)
	}
	existed := make(map[string]bool)
	for _, l := range before {
		existed[l.text] = true
	}

	kept := make(map[int]string)
	keep := func(l line, name string) {
		kept[l.number] = name
		delete(vanished, name)
	}
	for _, l := range invalid { // unchanged lines: they stood for a job before, or their zone is invalid
		if names := byText[l.text]; len(names) > 0 {
			keep(l, names[0])
			byText[l.text] = names[1:]
		}
	}
	for _, l := range invalid {
		if existed[l.text] {
			continue
		}
		if name := mostSimilar(l, vanished, added); name != "" {
			keep(l, name)
		}
	}
	return kept
}

// mostSimilar returns the name of the job that an invalid line is an edit of, or "".
func mostSimilar(invalid line, vanished map[string]*entry, added []line) (best string) {
	function, name := legible(functionField, invalid.text), legible(nameField, invalid.text)

	most := -1
	for candidate, e := range vanished {
		if candidate == name {
			return name
		}
		if function != "" && function != e.job.function {
			continue
		}

		score := similarity(invalid.text, e.text)
		if score < most || score == most && candidate > best {
			continue
		}
		replaced := slices.ContainsFunc(added, func(l line) bool {
			return l.job.function == e.job.function && similarity(l.text, e.text) > score
		})
		if !replaced {
			best, most = candidate, score
		}
	}
	return best
}

var (
	functionField = regexp.MustCompile(`\{\s*"func"\s*:\s*"([\w./-]+)"`)
	nameField     = regexp.MustCompile(`"name"\s*:\s*"([^"]+)"`)
)

// legible returns the value of a field in a line that need not be valid JSON, or "".
func legible(field *regexp.Regexp, text string) string {
	if match := field.FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}

// similarity is the number of bytes that a and b have in common at their start and at their end.
func similarity(a, b string) int {
	shorter := min(len(a), len(b))

	start, end := 0, 0
	for start < shorter && a[start] == b[start] {
		start++
	}
	for start+end < shorter && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	return start + end
}
