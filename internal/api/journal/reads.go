package journal

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
)

// readMark is the first character of a read's body, "?NAME JSON", which is sent in place of an
// event. No JSON value begins with this character.
const readMark = "?"

// reader answers a query. Both the query and the reply are JSON.
type reader[State any] func(state *State, query []byte) ([]byte, error)

func checkReadName(name string) error {
	if CheckID(name) != nil || strings.Contains(name, " ") {
		return fmt.Errorf("%w: the name of a read must be 1 to %d bytes of UTF-8 without spaces and control characters", outcome.ErrInvalid, maxID)
	}
	return nil
}

// EncodeRead returns the body of a read. Errors match outcome.ErrInvalid.
func EncodeRead[Query any](name string, query Query) ([]byte, error) {
	e, err := encode("query", &query)
	if err != nil {
		return nil, fmt.Errorf("%w: encode the query: %w", outcome.ErrInvalid, err)
	}
	return append([]byte(readMark+name+" "), e.Data...), checkReadName(name)
}

// HandleRead is shard.HandleRead.
func HandleRead[State, Event, Query, Reply any](j *Journal[State, Event], name string, fn func(*State, Query) Reply) error {
	if err := cmp.Or(checkReadName(name), CheckType[Query]("query"), CheckType[Reply]("reply")); err != nil {
		return err
	}

	j.readers.Store(name, reader[State](func(state *State, data []byte) ([]byte, error) {
		var query Query
		if err := lossless.DecodeKnown(data, &query); err != nil {
			return nil, fmt.Errorf("the owner cannot decode the query: %w", err)
		}

		reply := fn(state, query) // may point into the state
		e, err := lossless.Encode(lossless.ByPointer, "reply", &reply)
		return e.Data, err
	}))
	return nil
}

// answerRead answers the body of a read, without its mark.
func (j *Journal[State, Event]) answerRead(ctx context.Context, body []byte) (reply []byte, _ error) {
	name, query, _ := bytes.Cut(body, []byte(" "))
	read, ok := j.readers.Load(string(name))
	if !ok {
		return nil, refused(fmt.Errorf("%w: the owner has no read %.128q: its function must call shard.HandleRead", outcome.ErrInvalid, name))
	}

	var err error
	entered := j.read(ctx, func(state *State) {
		err = protect(func() (err error) {
			reply, err = read.(reader[State])(state, query)
			return err
		})
	})
	switch {
	case j.host.Context.Err() != nil: // the next owner may have acknowledged events
		return nil, lost(j.host.Context)
	case !entered:
		return nil, refused(context.Cause(ctx))
	case err != nil:
		return nil, refused(fmt.Errorf("%w: read %q: %w", outcome.ErrInvalid, name, err))
	}
	return reply, nil
}
