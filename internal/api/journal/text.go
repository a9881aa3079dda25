package journal

import (
	"bytes"
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// changesText reports whether encoding live as the JSON in data has replaced bytes that are not
// UTF-8. The program's own text may contain the replacement character, so only a comparison with
// the decoded value can show that.
func changesText[T any](data []byte, live, decoded *T) bool {
	return hasReplacement(data) && textFinder{}.differs(reflect.ValueOf(live), reflect.ValueOf(decoded))
}

// hasReplacement reports whether JSON has the character that replaces a byte that is not UTF-8.
func hasReplacement(data []byte) bool { return bytes.Contains(data, []byte(string(utf8.RuneError))) }

// textFinder has the pointers, maps and slices that were visited.
type textFinder map[reference]bool

type reference struct {
	address
	length int // of a slice
}

// differs reports whether a string in live has lost invalid UTF-8 bytes in decoded. It also
// examines the unexported fields of values that encode themselves. It follows only references that
// the decoder has created, so it does not reach data that a value shares with the rest of the
// program.
func (f textFinder) differs(live, decoded reflect.Value) bool {
	if !live.IsValid() || !decoded.IsValid() || live.Type() != decoded.Type() || !f.enter(live, decoded) {
		return false
	}

	switch live.Kind() {
	case reflect.String:
		return isReplaced(live.String(), decoded.String())
	case reflect.Pointer, reflect.Interface:
		return f.differs(live.Elem(), decoded.Elem())
	case reflect.Struct:
		for i := range live.NumField() {
			if !isHidden(live.Type().Field(i)) && f.differs(live.Field(i), decoded.Field(i)) {
				return true
			}
		}
	case reflect.Map:
		for key, element := range live.Seq2() {
			other := decoded.MapIndex(key)
			if !other.IsValid() && !utf8.ValidString(keyText(key)) || f.differs(element, other) {
				return true
			}
		}
	case reflect.Slice, reflect.Array:
		if live.Kind() == reflect.Slice && live.Type().Elem().Kind() == reflect.Uint8 {
			return isReplaced(string(live.Bytes()), string(decoded.Bytes()))
		}
		for i := range min(live.Len(), decoded.Len()) {
			if f.differs(live.Index(i), decoded.Index(i)) {
				return true
			}
		}
	}
	return false
}

// enter returns false for a reference that was visited, or that the decoder has not built.
func (f textFinder) enter(live, decoded reflect.Value) bool {
	kind := live.Kind()
	if kind != reflect.Pointer && kind != reflect.Map && kind != reflect.Slice {
		return true
	}

	r := reference{address: address{live.Pointer(), live.Type()}}
	if kind == reflect.Slice {
		r.length = live.Len()
	}
	if f[r] || decoded.IsNil() || decoded.Pointer() == live.Pointer() {
		return false
	}
	f[r] = true
	return true
}

func isReplaced(live, decoded string) bool {
	return !utf8.ValidString(live) && utf8.ValidString(decoded) && strings.ContainsRune(decoded, utf8.RuneError)
}

// keyText returns the key of a map as JSON names it, before any escapes.
func keyText(key reflect.Value) string {
	if key.Kind() != reflect.String && key.CanInterface() {
		if m, ok := key.Interface().(encoding.TextMarshaler); ok {
			text, _ := m.MarshalText() // encoding the map has shown any error
			return string(text)
		}
	}

	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case key.CanInt():
		return fmt.Sprint(key.Int())
	case key.CanUint():
		return fmt.Sprint(key.Uint())
	}
	return ""
}
