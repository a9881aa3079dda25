package kithscs

import (
	"bytes"
	"encoding/gob"
	"reflect"
	"sync"
	"time"

	"github.com/alexedwards/scs/v2"
)

// gobSession is the struct that scs.GobCodec encodes.
type gobSession struct {
	Deadline time.Time
	Values   map[string]any
}

// gobHeader returns the first message that scs.GobCodec writes in this process: the definition of
// its struct. It returns nil if that is not a message with a one-byte length.
var gobHeader = sync.OnceValue(func() []byte {
	empty, err := scs.GobCodec{}.Encode(time.Time{}, nil)
	if err != nil || len(empty) == 0 || empty[0] >= 0x80 || int(empty[0]) >= len(empty) {
		return nil
	}
	return empty[:1+empty[0]]
})

// isSameData reports whether stored and next, which this process has encoded, are the same session.
// Their bytes can differ: gob writes a map in random order, and each process numbers the types itself.
func isSameData(stored, next []byte) bool {
	if bytes.Equal(stored, next) {
		return true
	}

	// Another codec may use gob too. Decoding would drop the fields that gobSession lacks.
	if header := gobHeader(); header == nil || !bytes.HasPrefix(next, header) {
		return false
	}

	a, ok := decodeGob(stored)
	if !ok {
		return false
	}
	b, ok := decodeGob(next)
	return ok && a.Deadline.Equal(b.Deadline) && reflect.DeepEqual(a.Values, b.Values)
}

// decodeGob reports false unless data is one gobSession and nothing more.
func decodeGob(data []byte) (session gobSession, ok bool) {
	rest := bytes.NewReader(data)
	err := gob.NewDecoder(rest).Decode(&session)
	return session, err == nil && rest.Len() == 0
}
