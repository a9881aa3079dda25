package lossless

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// The reasons of losses.
const (
	otherValue = "use another value or type, or mark the field with `json:\"-\"`"

	isChanged      = "comes back different: correct the JSON methods of the type that has it, or mark the field with `json:\"-\"`"
	isNotText      = "is not valid UTF-8: use []byte"
	isOpaque       = "has only unexported fields, which JSON drops: export them, or give the type methods for encoding and decoding"
	isShadowed     = "has the same name in JSON as another field, so JSON drops it: rename it with a tag"
	isOddTime      = "has an offset from UTC with seconds, which JSON drops: convert it with UTC()"
	isLargeInteger = "is in an interface, where a number comes back as a float64, which cannot hold it: use a concrete type or a string"
	isNullTarget   = "is a pointer that comes back as nil, because JSON has no data for it: store nil, or a value without the pointer"
	isShared       = "is a shared pointer or map, which JSON would split into copies: store each value once, and refer to it by a key"
)

// comparison finds the differences between a live value and the one decoded from its JSON.
type comparison struct {
	trail
	living     bool
	replaced   bool // the JSON has the character that replaces invalid UTF-8
	skipOneWay bool

	copies  map[address]decodedAt
	visited map[[2]address]bool
}

// decodedAt is where the decoded value has a part of the live one.
type decodedAt struct {
	at       uintptr
	referred bool // a pointer or a map has led there
}

// isSplit reports a loss if the live memory was seen before, and has another decoded copy.
func (c *comparison) isSplit(live address, decoded decodedAt) bool {
	if c.copies == nil {
		c.copies = make(map[address]decodedAt)
	}

	former, seen := c.copies[live]
	decoded.referred = decoded.referred || former.referred
	c.copies[live] = decoded
	if !seen || former.at == decoded.at || !decoded.referred {
		return false
	}
	c.lose(isShared)
	return true
}

// compare compares two values. covered means that they are known to have the same JSON.
func (c *comparison) compare(p *plan, live, decoded reflect.Value, covered bool) {
	if c.living && p.target && live.CanAddr() && decoded.CanAddr() &&
		c.isSplit(address{live.UnsafeAddr(), p.t}, decodedAt{at: decoded.UnsafeAddr()}) {
		return
	}

	switch {
	case c.skipOneWay && p.isOneWay(), p.standard == mutex:
	case c.skipOneWay && p.key != nil && p.key.isOneWay():
		c.inspect(inspection{}, p, live)
	case p.standard == instant:
		c.compareTimes(live, decoded)
	case p.kind == reflect.Interface:
		if hasLargeFloat(decoded.Interface()) { // a decoder of an outer type may have chosen better
			c.inspect(inspection{floats: true}, p, live)
		}
		fallthrough
	case p.standard != 0 && p.encodes(), p.guarded && p.encodes() && !c.living:
		if !covered { // only the type's own method may read what its mutex guards
			c.compareJSON(live, decoded)
		}
	case p.ownsFormat():
		before := len(c.losses)
		c.compareParts(p, live, decoded, false)
		for _, i := range p.private {
			if c.living || c.replaced {
				c.comparePrivate(live.Field(i), decoded.Field(i))
			}
		}
		if !covered && len(c.losses) == before {
			c.compareJSON(live, decoded)
		}
	case p.opaque:
		if hasPrivateData(p, live) && !isDeepEqual(live, decoded) {
			c.lose(isOpaque)
		}
	default:
		c.compareParts(p, live, decoded, covered && !p.encodes())
	}
}

// inspect adds the losses that an inspection finds in a part.
func (c *comparison) inspect(in inspection, p *plan, live reflect.Value) {
	in.trail, in.dynamic = c.trail, true
	in.visit(p, live, false)
	c.losses = in.losses
}

// hasLargeFloat reports whether decoded JSON has a number that may be a rounded integer.
func hasLargeFloat(decoded any) bool {
	switch v := decoded.(type) {
	case float64:
		return math.Abs(v) >= 1<<53
	case []any:
		return slices.ContainsFunc(v, hasLargeFloat)
	case map[string]any:
		for _, element := range v {
			if hasLargeFloat(element) {
				return true
			}
		}
	}
	return false
}

func (c *comparison) compareParts(p *plan, live, decoded reflect.Value, covered bool) {
	switch p.kind {
	case reflect.Pointer:
		c.comparePointers(p.elem, live, decoded, covered)
	case reflect.Struct:
		for _, f := range p.fields {
			before := len(c.losses)
			c.push(step{field: f})
			if f.sealed && c.skipOneWay {
				c.inspect(inspection{}, f.plan, live.Field(f.index))
			} else if c.compare(f.plan, live.Field(f.index), decoded.Field(f.index), covered); f.shadowed && len(c.losses) > before {
				c.losses = c.losses[:before]
				c.lose(isShadowed)
			}
			c.pop()
		}
	case reflect.Map:
		if !c.living || live.IsNil() || !c.isSplit(address{at: live.Pointer()}, decodedAt{decoded.Pointer(), true}) {
			c.compareMaps(p, live, decoded, covered)
		}
	case reflect.Slice, reflect.Array:
		c.compareElements(p, live, decoded, covered)
	case reflect.Func, reflect.Chan: // only the methods of an outer type can have stored it
	default:
		if live.Equal(decoded) || live.CanFloat() && live.Float() != live.Float() && decoded.Float() != decoded.Float() {
			return
		}
		if p.kind == reflect.String && !utf8.ValidString(live.String()) {
			c.lose(isNotText)
		} else {
			c.lose(isChanged)
		}
	}
}

func (c *comparison) comparePointers(p *plan, live, decoded reflect.Value, covered bool) {
	switch {
	case live.IsNil():
		if !decoded.IsNil() && !decoded.Elem().IsZero() {
			c.lose(isChanged)
		}
	case decoded.IsNil():
		if p.standard != mutex && !(c.skipOneWay && p.isOneWay()) {
			c.lose(isNullTarget)
		}
	case live.Pointer() == decoded.Pointer(): // the decoder has looked it up
	case c.living && p.target && c.isSplit(address{live.Pointer(), p.t}, decodedAt{decoded.Pointer(), true}):
	case covered || c.visit(live, decoded): // a decoder can restore a cycle
		c.compare(p, live.Elem(), decoded.Elem(), covered)
	}
}

// visit reports whether a pair of pointers or maps is new.
func (c *comparison) visit(live, decoded reflect.Value) bool {
	if c.visited == nil {
		c.visited = make(map[[2]address]bool)
	}

	pair := [2]address{{live.Pointer(), live.Type()}, {at: decoded.Pointer()}}
	seen := c.visited[pair]
	c.visited[pair] = true
	return !seen
}

func (c *comparison) compareElements(p *plan, live, decoded reflect.Value, covered bool) {
	isBytes := p.kind == reflect.Slice && p.elem.kind == reflect.Uint8
	switch {
	case isBytes && bytes.Equal(live.Bytes(), decoded.Bytes()):
	case isBytes && isReplaced(string(live.Bytes()), string(decoded.Bytes())):
		c.lose(isNotText)
	case live.Len() != decoded.Len():
		c.lose(isChanged)
	default:
		for i := range live.Len() {
			c.push(step{index: i})
			c.compare(p.elem, live.Index(i), decoded.Index(i), covered)
			c.pop()
		}
	}
}

// compareMaps pairs the entries by their names in JSON, because equal keys may differ for ==.
func (c *comparison) compareMaps(p *plan, live, decoded reflect.Value, covered bool) {
	before, plain := len(c.losses), p.key.isPlainKey()
	others, uses := make(map[string][2]reflect.Value), make(map[string]int)
	if !plain {
		for key, element := range decoded.Seq2() {
			others[keyName(key)] = [2]reflect.Value{key, element}
		}
		for key := range live.Seq() {
			uses[keyName(key)]++
		}
	}

	entry, repeats := live.MapRange(), make(map[string]int)
	c.push(step{entry: entry})
	for entry.Next() {
		key, name := entry.Key(), ""
		other := [2]reflect.Value{key, decoded.MapIndex(key)}
		if !plain {
			if name = keyName(key); !other[1].IsValid() {
				other = others[name]
			}
		}

		switch {
		case uses[name] > 1: // each further key is a loss of its own
			if repeats[name]++; repeats[name] > 1 {
				c.lose(fmt.Sprintf("is the JSON name of %d different keys: use keys that == can compare, "+
					"such as t.Unix() or t.UTC() for a time", repeats[name]))
			}
		case other[1].IsValid():
			c.compare(p.key, key, other[0], covered)
			c.compare(p.elem, entry.Value(), other[1], covered)
		case p.key.kind == reflect.String && !utf8.ValidString(key.String()):
			c.lose("has a key that is not valid UTF-8: encode the key, for example as hexadecimal")
		default:
			c.lose(isChanged)
		}
	}
	c.pop()

	if len(c.losses) == before && live.Len() != decoded.Len() {
		c.lose(isChanged)
	}
}

func (c *comparison) compareTimes(live, decoded reflect.Value) {
	a, _ := reflect.TypeAssert[time.Time](live)
	b, _ := reflect.TypeAssert[time.Time](decoded)
	_, offset := a.Zone()
	_, other := b.Zone()

	switch {
	case a.Equal(b) && (offset == other || a.IsZero()):
	case hasOddOffset(a):
		c.lose(isOddTime)
	default:
		c.lose(isChanged)
	}
}

// compareJSON compares two values whose Go form need not be equal.
func (c *comparison) compareJSON(live, decoded reflect.Value) {
	isInterface := live.Kind() == reflect.Interface
	if live.CanAddr() && decoded.CanAddr() {
		live, decoded = live.Addr(), decoded.Addr()
	}

	a, invalid := jsonOf(live, validText)
	b, alsoInvalid := jsonOf(decoded, validText)
	if invalid != nil && alsoInvalid == nil {
		c.lose(isNotText)
		return
	}
	if invalid != nil {
		a, _ = jsonOf(live, legacy)
		b, _ = jsonOf(decoded, legacy)
	}

	switch {
	case bytes.Equal(a, b), essence(a) == essence(b), isDeepEqual(live, decoded): // the last for an encoder that uses chance
	case isInterface:
		c.lose("is an interface whose JSON comes back different, as a number does that a float64 cannot hold: use a concrete type")
	default:
		c.lose(isChanged)
	}
}

func isDeepEqual(a, b reflect.Value) bool {
	if !a.CanInterface() {
		return false
	}
	if a.CanAddr() && b.CanAddr() {
		a, b = a.Addr(), b.Addr()
	}
	if zone, ok := a.Interface().(*time.Location); ok {
		return zone.String() == b.Interface().(*time.Location).String()
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

// comparePrivate examines the unexported data of a type that owns its format. Any of it may be a
// cache, so only two differences count: text that the type's own call of json.Marshal has altered,
// and a map that a state shares. It follows only references that the decoder has made, so it does
// not reach data of the rest of the program.
func (c *comparison) comparePrivate(live, decoded reflect.Value) {
	if !live.IsValid() || !decoded.IsValid() || live.Type() != decoded.Type() {
		return
	}
	if k := live.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		if live.IsNil() || decoded.IsNil() || live.Pointer() == decoded.Pointer() || !c.visit(live, decoded) {
			return
		}
	}

	switch live.Kind() {
	case reflect.String:
		if isReplaced(live.String(), decoded.String()) {
			c.lose(isNotText)
		}
	case reflect.Pointer, reflect.Interface:
		c.comparePrivate(live.Elem(), decoded.Elem())
	case reflect.Struct:
		for i := range live.NumField() {
			c.comparePrivate(live.Field(i), decoded.Field(i))
		}
	case reflect.Map:
		if c.living && c.isSplit(address{at: live.Pointer()}, decodedAt{decoded.Pointer(), true}) {
			return
		}
		for key, element := range live.Seq2() {
			other := decoded.MapIndex(key)
			if !other.IsValid() && key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
				c.lose(isNotText)
			}
			c.comparePrivate(element, other)
		}
	case reflect.Slice, reflect.Array:
		if live.Type().Elem().Kind() != reflect.Uint8 {
			for i := range min(live.Len(), decoded.Len()) {
				c.comparePrivate(live.Index(i), decoded.Index(i))
			}
		} else if live.Kind() == reflect.Slice && isReplaced(string(live.Bytes()), string(decoded.Bytes())) {
			c.lose(isNotText)
		}
	}
}

func isReplaced(live, decoded string) bool {
	return !utf8.ValidString(live) && utf8.ValidString(decoded) && strings.ContainsRune(decoded, utf8.RuneError)
}
