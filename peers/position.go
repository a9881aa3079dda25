package peers

import (
	"bytes"
	"sort"
)

// position is a line and a column of a text, both from 1; the zero position is unknown.
type position struct{ line, column int }

// source is the text of a peers file, in which positions can be found.
type source struct {
	text  []byte
	lines []int // offset of the first byte of each line
}

func newSource(text []byte) source {
	lines := make([]int, 1, 1+bytes.Count(text, []byte("\n")))
	for i, c := range text {
		if c == '\n' {
			lines = append(lines, i+1)
		}
	}
	return source{text, lines}
}

// position returns the position of an offset. The column counts bytes: counting characters
// would be quadratic in a file of one line.
func (s source) position(offset int) position {
	offset = max(0, min(offset, len(s.text)))
	line := sort.Search(len(s.lines), func(i int) bool { return s.lines[i] > offset }) - 1
	return position{line: line + 1, column: offset - s.lines[line] + 1}
}

// origin records where a JSON object was read, so that faults found later can name lines.
type origin struct {
	position
	name     string              // the file or URL; set only for a list
	keys     map[string]position // known keys as the package spells them
	nested   map[string]position // keys of info and aws_instance, as "info.KEY"
	repeated []keyPosition       // further occurrences of the same keys
	harmless []keyPosition       // further occurrences that change nothing that kith uses
}

type keyPosition struct {
	key string
	position
}

// has reports whether the object has a key.
func (o *origin) has(key string) bool {
	_, ok := o.keys[key]
	return ok
}

// find returns the position of a key, or else the position of the whole object.
func (o *origin) find(key string) position {
	if o == nil {
		return position{}
	}
	if at, ok := o.keys[key]; ok {
		return at
	}
	if at, ok := o.nested[key]; ok {
		return at
	}
	return o.position
}
