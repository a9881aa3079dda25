package kv

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// maxDescribedCounter is the length of the longest value that withCounterHint examines.
const maxDescribedCounter = 64

// withCounterHint adds a hint to the error with which t was refused, if t adds to a key whose value
// is almost a number, such as a number in quotes. The state machine cannot add the hint, because its
// results must be the same in all releases.
func (s *Store) withCounterHint(refusal error, t *Transaction) error {
	e, ok := errors.AsType[*outcome.Error](refusal)
	if !ok || !errors.Is(e, ErrInvalid) {
		return refusal
	}

	for _, op := range slices.Concat(t.then, t.otherwise) {
		if op.encoded.Kind != statepb.Op_ADD {
			continue
		}

		var value string
		_ = s.replica.View(func(m *state.Machine) { // without the state, there is no hint
			if item, _ := m.Get(op.encoded.Key); len(item.Value) <= maxDescribedCounter {
				value = string(item.Value)
			}
		})
		if fault := counterFault(value); fault != "" {
			e.Hint = fmt.Sprintf("the number in %q %s", op.encoded.Key, fault)
			break
		}
	}
	return refusal
}

// counterFault says what surrounds the number in a value, and how to avoid it. It returns "" if the
// value is a number, or contains no number. It never quotes the value.
func counterFault(value string) string {
	number := strings.Trim(textfile.Trim(value), `"'`)
	if _, err := strconv.ParseInt(number, 10, 64); err != nil || number == value {
		return ""
	}

	switch {
	case textfile.IsQuoted(value):
		return "is in quotes: set it without them"
	case strings.HasSuffix(value, "\n"):
		return "ends with a newline, as the output of echo does: set it without one"
	}
	return "has white space or another character beside it: set the digits alone"
}
