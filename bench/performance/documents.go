package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// documents lists the files with generated sections, relative to the root of the repository.
var documents = []string{"docs/design/performance.md", "bench/README.md", "README.md"}

// resultPath returns the file with the stored output of a suite.
func resultPath(root, suite string) string {
	return filepath.Join(root, "bench", "results", suite+".txt")
}

// loadResult reads the stored result of a suite. It returns the zero value if there is none.
func loadResult(root, suite string) (result, error) {
	path := resultPath(root, suite)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return result{}, nil
	}
	if err != nil {
		return result{}, err
	}

	r, err := parseResult(string(text))
	if err != nil {
		return result{}, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// loadResults reads the stored results of all suites.
func loadResults(root string) (results, error) {
	all := make(results)
	for _, s := range suites {
		var err error
		if all[s.name], err = loadResult(root, s.name); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// generate returns the texts of the documents for the stored results, by path.
func generate(root string) (map[string]string, error) {
	all, err := loadResults(root)
	if err != nil {
		return nil, err
	}

	sections := all.sections()
	texts := map[string]string{filepath.Join(root, chartFile): all.chart()}
	for _, name := range documents {
		path := filepath.Join(root, name)
		old, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if texts[path], err = fill(string(old), sections); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}

	if len(sections) > 0 {
		return nil, fmt.Errorf("no document has markers for %q", slices.Sorted(maps.Keys(sections)))
	}
	return texts, nil
}

// writeDocuments rewrites the documents from the stored results.
func writeDocuments(root string) error {
	texts, err := generate(root)
	if err != nil {
		return err
	}
	for path, text := range texts {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

var beginMarker = regexp.MustCompile(`<!-- begin (.+?) -->\n`)

// fill replaces the text between each pair of markers, and deletes from sections what it has used.
func fill(text string, sections map[string]string) (string, error) {
	var b strings.Builder
	for {
		m := beginMarker.FindStringSubmatchIndex(text)
		if m == nil {
			return b.String() + text, nil
		}

		name, rest := text[m[2]:m[3]], text[m[1]:]
		section, ok := sections[name]
		if !ok {
			return "", fmt.Errorf("section %q is unknown or appears twice", name)
		}
		end := strings.Index(rest, "<!-- end "+name+" -->")
		if end < 0 || beginMarker.MatchString(rest[:end]) {
			return "", fmt.Errorf("section %q has no end marker", name)
		}

		// The blank lines separate a table from the markers, which are HTML.
		b.WriteString(text[:m[1]] + "\n" + section + "\n")
		delete(sections, name)
		text = rest[end:]
	}
}
