package journal

import (
	"encoding/json"
	"reflect"
	"time"

	"github.com/kith-go/kith/internal/base/lossless"
)

// An owner continues with the state that it decodes from its JSON after its first reloadFirst batches,
// after every reloadEvery-th batch, and whenever the state has at most smallState bytes. A program's
// tests therefore see the state as the next owner would load it, without the fields that JSON omits.
// No check depends on this.
const reloadFirst, reloadEvery, smallState = 8, 256, 4 << 10

// encodedState is a state with its JSON.
type encodedState[State any] struct {
	text  []byte
	state *State        // with which the owner continues
	took  time.Duration // to encode and check it
}

// encodeState returns the JSON of a state. It fails at a loss, unless accepted is not nil and returns
// true for it. If reload is true, the result has a state that was decoded from the JSON.
func encodeState[State any](state *State, reload bool, accepted func(lossless.Loss) bool) (e encodedState[State], _ error) {
	began := time.Now()
	err := protect(func() error {
		checked, err := lossless.EncodeState(state)
		if err != nil {
			return err
		}
		for _, loss := range checked.Losses {
			if accepted == nil || !accepted(loss) {
				return loss
			}
		}

		switch e.text = checked.Data; {
		case checked.Decoded != nil:
			e.state = checked.Decoded
			makeMap(e.state)
		case reload || len(e.text) <= smallState:
			e.state, err = decodeState[State](e.text)
		default:
			e.state = state
		}
		return err
	})

	e.took = time.Since(began)
	return e, err
}

// lossesOf returns a function that reports whether the state with this JSON has a loss already. An
// earlier release may have stored such a state, and an event is refused only for a loss that it adds.
func lossesOf[State any](text []byte) func(lossless.Loss) bool {
	var known map[lossless.Loss]bool
	return func(loss lossless.Loss) bool {
		if known == nil && len(text) > 0 {
			known = make(map[lossless.Loss]bool)
			if state, err := decodeState[State](text); err == nil {
				stored, _ := lossless.EncodeState(state)
				for _, l := range stored.Losses {
					known[l] = true
				}
			}
		}
		return known[loss]
	}
}

// decodeState returns the state that has this JSON, or a new state if text is empty.
func decodeState[State any](text []byte) (state *State, err error) {
	state = new(State)
	if len(text) > 0 {
		err = protect(func() error { return lossless.DecodeKnown(text, state) })
	}
	makeMap(state)
	return state, err
}

// makeMap replaces a state that is a nil map by an empty one.
func makeMap[State any](state *State) {
	if v := reflect.ValueOf(state).Elem(); v.Kind() == reflect.Map && v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
}

// sizeOf returns the size of a state's JSON, 0 if it has none.
func sizeOf[State any](state *State) (size int) {
	_ = protect(func() error {
		data, err := json.Marshal(state)
		size = len(data)
		return err
	})
	return size
}
