package journal

import (
	"fmt"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
)

// encode returns the JSON of an event or a query, which is called name, and the value that is decoded
// from it.
func encode[T any](name string, value *T) (e lossless.Encoded[T], _ error) {
	err := protect(func() (err error) {
		if e, err = lossless.Encode(lossless.ByPointer|lossless.KnownOnly, name, value); err != nil || e.Decoded != nil {
			return err
		}
		e.Decoded = new(T)
		return lossless.DecodeKnown(e.Data, e.Decoded)
	})
	return e, err
}

// EncodeEvent returns the JSON of an event, and the event as the function gets it. Errors
// match outcome.ErrInvalid or outcome.ErrTooLarge.
func EncodeEvent[Event any](event Event) (_ []byte, none Event, _ error) {
	e, err := encode("event", &event)
	switch {
	case err != nil:
		return nil, none, fmt.Errorf("%w: encode the event: %w", outcome.ErrInvalid, err)
	case len(e.Data) > MaxEvent:
		return nil, none, fmt.Errorf("%w: an event of %d bytes, the limit is %d", outcome.ErrTooLarge, len(e.Data), MaxEvent)
	}
	return e.Data, *e.Decoded, nil
}

// CheckType is lossless.CheckType with an error that matches outcome.ErrInvalid.
func CheckType[T any](name string) error {
	if err := lossless.CheckType[T](name); err != nil {
		return fmt.Errorf("%w: %w", outcome.ErrInvalid, err)
	}
	return nil
}
