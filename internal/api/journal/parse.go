package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/textfile"
)

// ParseFile decodes and checks the text of a File. Errors name their line. It cannot know whether
// the values fit the types of the program.
func ParseFile(text []byte) (f File, _ error) {
	if err := textfile.CheckJSON(text, "value"); err != nil {
		return f, err
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return f, errors.New("it is not a JSON object, as `kith shards journal export` writes")
	}

	root := member{file: text, value: text}
	fields := make(map[string]member)
	for field := range root.members() {
		fields[strings.ToLower(field.name)] = field
	}
	for _, name := range []string{"set", "count", "index", "snapshot", "events"} {
		if value := string(fields[name].value); value == "" || value == "null" {
			return f, fmt.Errorf("the field %q is missing", name)
		}
	}

	if err := checkValues(fields); err != nil {
		return f, err
	}
	switch err := decodeFields(root, "the file", &f); {
	case err != nil:
		return f, err
	case f.Index < 0 || f.Index >= f.Count:
		return f, fields["index"].errorf("a set of %d shards has no index %d", f.Count, f.Index)
	case f.Damage != "":
		return f, fields["damage"].errorf(`it is the export of a damaged journal: check that it is complete, then remove the field "damage"`)
	}
	return f, nil
}

// checkValues checks the snapshot, the events and the results among the fields of a file.
func checkValues(fields map[string]member) error {
	check := func(m member, what string, required bool) error {
		var v FileValue
		if err := decodeFields(m, what, &v); err != nil {
			return err
		}
		if _, _, err := v.stored(required); err != nil {
			return m.errorf("%s: %w", what, err)
		}
		return nil
	}

	for _, noun := range []string{"event", "result"} {
		number := 0
		for element := range fields[noun+"s"].members() {
			number++
			if err := check(element, fmt.Sprint(noun, " ", number), noun == "event"); err != nil {
				return err
			}
		}
	}
	return check(fields["snapshot"], "the snapshot", false)
}

// decodeFields decodes an object. Errors of encoding/json have no reliable position, so after an
// error it decodes each field alone.
func decodeFields[T any](object member, what string, into *T) error {
	err := lossless.DecodeKnown(object.value, into)
	if err == nil {
		return nil
	}

	for field := range object.members() {
		alone, _ := json.Marshal(map[string]json.RawMessage{field.name: field.value})
		if err := lossless.DecodeKnown(alone, new(T)); err != nil && field.name != "" {
			if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
				return field.errorf("%s: the field %q cannot be a JSON %s", what, field.name, wrong.Value)
			}
			return field.errorf("%s: %w", what, err)
		}
	}
	return object.errorf(`%s must be an object like {"value": …}`, what)
}

// member is a value in a file of valid JSON.
type member struct {
	file   []byte
	offset int
	name   string // "" in an array
	value  json.RawMessage
}

// members returns the fields of an object, or the elements of an array.
func (m member) members() iter.Seq[member] {
	return func(yield func(member) bool) {
		d := json.NewDecoder(bytes.NewReader(m.value))
		for open, _ := d.Token(); d.More(); {
			next := member{file: m.file}
			if open == json.Delim('{') {
				name, _ := d.Token()
				next.name, _ = name.(string)
			}

			err := d.Decode(&next.value)
			next.offset = m.offset + int(d.InputOffset()) - len(next.value)
			if err != nil || !yield(next) {
				return
			}
		}
	}
}

func (m member) errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: %w", lineAt(m.file, m.offset), fmt.Errorf(format, args...))
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// tokens returns the tokens of JSON with the offsets of their ends. Numbers are of type json.Number.
func tokens(text []byte) iter.Seq2[int, json.Token] {
	return func(yield func(int, json.Token) bool) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		for {
			if token, err := d.Token(); err != nil || !yield(int(d.InputOffset()), token) {
				return
			}
		}
	}
}
