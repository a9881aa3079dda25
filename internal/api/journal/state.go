package journal

import (
	"encoding/json"
	"reflect"
	"time"
)

// Decoding costs several times as much as encoding, so an owner does not decode its state after
// every batch. It decodes after its first checkFirst batches, after every checkEvery-th batch, and
// whenever the state has at most smallState bytes. A program's tests therefore see the state as the
// next owner would load it.
const checkFirst, checkEvery, smallState = 8, 256, 4 << 10

// encodedState is a state with its JSON.
type encodedState[State any] struct {
	text   []byte
	state  *State        // with which the owner continues
	shared string        // the path of a value that was shared, and is a copy in state
	took   time.Duration // to encode and check it
}

// encodeState returns the JSON of a state. It also decodes the JSON as a check, and returns the
// decoded state, if thorough is true, if the state is small, or if decoding might fail or change
// the state.
func encodeState[State any](state *State, of shape, thorough bool) (e encodedState[State], _ error) {
	began := time.Now()
	err := protect(func() error {
		text, err := json.Marshal(state)
		if err != nil {
			return err
		}

		e.text, e.state = of.omitted.restore(reflect.ValueOf(state), text), state
		suspect := of.ownDecoder || hasReplacement(text) || of.deep && !json.Valid(e.text)
		if !thorough && !suspect && len(text) > smallState {
			return nil
		}

		e.state = new(State)
		if err = decodeCopy(e.text, state, e.state); err == nil && of.ownDecoder {
			err = checkDecoded(text, e.state)
		}
		if err != nil {
			return err
		}

		if thorough || len(of.targets) > 0 {
			e.shared = findShared(state, e.state, of)
		}
		makeMap(e.state)
		return nil
	})

	e.took = time.Since(began)
	return e, err
}

// decodeState returns the state that has this JSON, or a new state if text is empty.
func decodeState[State any](text []byte) (state *State, err error) {
	state = new(State)
	if len(text) > 0 {
		err = protect(func() error { return decode(text, state) })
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
