// Package flagvalue provides the flag types that the commands share. They parse lists in the forms
// that people type.
//
// All lists follow the same rules. Commas and line ends separate the items, space around them is
// ignored, an item in double quotes may contain commas, and a repeated flag adds to the list.
package flagvalue

import (
	"encoding/csv"
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/internal/base/textfile"
)

// Split returns the items of a list, and no items for "". It fails if the text is not empty but
// contains no item.
func Split(text string) (items []string, err error) {
	r := csv.NewReader(strings.NewReader(textfile.Trim(text)))
	r.FieldsPerRecord, r.TrimLeadingSpace = -1, true
	lines, err := r.ReadAll()
	if err != nil {
		return nil, errors.New("double quotes must enclose a whole item")
	}

	for _, line := range lines {
		for _, item := range line {
			if item = textfile.Trim(item); item != "" {
				items = append(items, item)
			}
		}
	}
	if len(items) == 0 && text != "" {
		return nil, errors.New("the list has no items")
	}
	return items, nil
}

// list is the value of every flag for a list.
type list struct {
	add   func(item string) error
	empty error // the error for the value ""; nil accepts ""
}

// Set implements [pflag.Value].
func (l *list) Set(text string) error {
	if text == "" {
		return l.empty
	}

	items, err := Split(text)
	for _, item := range items {
		if err := l.add(item); err != nil {
			return err
		}
	}
	return err
}

// String implements [pflag.Value]. Lists have no default.
func (*list) String() string { return "" }

// Type implements [pflag.Value].
func (*list) Type() string { return "stringSlice" }

// List returns a value that appends to *p. It accepts "", which is what an unset shell variable
// expands to.
func List(p *[]string) pflag.Value { return &list{add: appendTo(p)} }

// AllowList is [List] for a flag that restricts something, and allows everything when it is omitted.
// It refuses "", so that a variable that is not set does not lift the restriction.
func AllowList(p *[]string) pflag.Value {
	return &list{add: appendTo(p), empty: errors.New("the list is empty: give a name, or omit the flag to allow all")}
}

func appendTo(p *[]string) func(string) error {
	return func(item string) error {
		*p = append(*p, item)
		return nil
	}
}

// Joined is [List] for items that are kept in one string, with commas between them.
func Joined(p *string) pflag.Value {
	return &list{add: func(item string) error {
		if *p != "" {
			*p += ","
		}
		*p += item
		return nil
	}}
}

// Last is [Joined] for a flag that selects a target: a repeated flag replaces the list, so that a
// command line overrides the default of an alias.
func Last(p *string) pflag.Value { return &last{Joined(p), p} }

type last struct {
	pflag.Value
	text *string
}

// Set implements [pflag.Value].
func (l *last) Set(text string) error {
	*l.text = ""
	return l.Value.Set(text)
}

// Pairs is [List] for items of the form KEY=VALUE. The last value of a key counts. A text with a
// single "=" is one item, so its value may contain commas.
func Pairs(p *map[string]string) pflag.Value {
	add := func(item string) error {
		key, value, ok := strings.Cut(item, "=")
		if key = textfile.Trim(key); !ok || key == "" {
			return errors.New("give KEY=VALUE")
		}

		if *p == nil {
			*p = make(map[string]string)
		}
		(*p)[key] = textfile.Trim(value)
		return nil
	}
	return &pairs{list{add: add}}
}

type pairs struct{ list }

// Set implements [pflag.Value].
func (p *pairs) Set(text string) error {
	if strings.Count(text, "=") == 1 && text[0] != '"' {
		return p.add(text)
	}
	return p.list.Set(text)
}

// Type implements [pflag.Value].
func (*pairs) Type() string { return "stringToString" }
