package client

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/kith-go/kith/kv"
)

// scanChange decodes the usual form of a [KeyChange]: fields in the server's order, no TTL, and
// strings of ASCII without escapes. For all other input ok is false, and package json decodes it.
// The shortcut exists because package json is a watcher's largest cost outside the kernel.
func scanChange(data string) (k KeyChange, ok bool) {
	s := changeScanner{rest: data}

	if k.Kind, ok = s.text(`{"kind":"`); !ok {
		return KeyChange{}, false
	}
	key, _ := s.text(`,"key":"`)
	k.Key = strings.Clone(key) // a substring would keep the whole event in memory
	if value, ok := s.text(`,"value":"`); ok {
		k.Value = new(append(Value{}, value...))
	}

	k.Revision = s.revision(`,"revision":`)
	k.Created = s.revision(`,"created":`)
	k.Previous = s.revision(`,"previous":`)
	k.Ephemeral = s.skip(`,"ephemeral":true`)
	k.Existing = s.skip(`,"existing":true`)
	k.Last = s.skip(`,"last":true`)
	return k, s.rest == "}"
}

// changeScanner consumes the fields of a change. A method that does not find its field, or finds it
// in an unusual form, consumes nothing and returns zero.
type changeScanner struct{ rest string }

func (s *changeScanner) skip(prefix string) (found bool) {
	s.rest, found = strings.CutPrefix(s.rest, prefix)
	return found
}

// text consumes and returns the string that follows prefix. The prefix includes the opening quote.
func (s *changeScanner) text(prefix string) (text string, ok bool) {
	rest, found := strings.CutPrefix(s.rest, prefix)
	if !found {
		return "", false
	}

	for i := 0; i < len(rest) && isPlain(rest[i]); i++ {
		if rest[i] == '"' {
			s.rest = rest[i+1:]
			return rest[:i], true
		}
	}
	return "", false
}

func isPlain(c byte) bool { return c >= ' ' && c < utf8.RuneSelf && c != '\\' }

func (s *changeScanner) revision(prefix string) kv.Revision {
	number, found := strings.CutPrefix(s.rest, prefix)
	end := strings.IndexAny(number, ",}")
	if !found || end < 0 || number[0] == '0' {
		return 0
	}

	n, err := strconv.ParseUint(number[:end], 10, 64)
	if err != nil {
		return 0
	}
	s.rest = number[end:]
	return kv.Revision(n)
}
