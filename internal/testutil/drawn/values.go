package drawn

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Source draws types and values. It is not safe for concurrent use.
type Source struct {
	// Harmless restricts it to types and values that JSON can keep.
	Harmless bool

	rand  *rand.Rand
	names int
	made  map[reflect.Type]reflect.Value // a pointer or map of the current value, to share it
}

// New returns a source whose draws depend only on the seed.
func New(seed uint64) *Source { return &Source{rand: rand.New(rand.NewPCG(seed, 0))} }

func (s *Source) oneIn(n int) bool { return s.rand.IntN(n) == 0 }
func (s *Source) harms() bool      { return !s.Harmless && s.oneIn(6) }

func pick[T any](s *Source, all ...T) T { return all[s.rand.IntN(len(all))] }

// either returns a harmless value, or now and then the harmful one.
func either[T any](s *Source, harmful T, harmless ...T) T {
	if s.harms() {
		return harmful
	}
	return pick(s, harmless...)
}

// Fill draws a value into the zero value that pointer leads to.
func (s *Source) Fill(pointer any) {
	s.made = make(map[reflect.Type]reflect.Value)
	s.fill(reflect.ValueOf(pointer).Elem())
}

func (s *Source) fill(v reflect.Value) {
	if s.oneIn(5) {
		return
	}
	if value := s.special(v.Type()); value != nil {
		v.Set(reflect.ValueOf(value))
		return
	}
	if shared, ok := s.made[v.Type()]; ok && s.harms() {
		v.Set(shared)
		return
	}

	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int:
		v.SetInt(pick[int64](s, 1, -7, math.MaxInt64))
	case reflect.Uint8, reflect.Uint64:
		v.SetUint(s.rand.Uint64())
	case reflect.Float64:
		v.SetFloat(either(s, math.NaN(), 0.1, -2e300))
	case reflect.String:
		v.SetString(s.text())
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		s.fill(v.Elem())
		s.made[v.Type()] = v
	case reflect.Struct:
		for _, part := range v.Fields() {
			s.fill(part)
		}
	case reflect.Slice, reflect.Array:
		if n := s.rand.IntN(3); v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			s.fill(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range s.rand.IntN(4) {
			key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			s.fill(key)
			s.fill(element)
			v.SetMapIndex(key, element)
		}
		s.made[v.Type()] = v
	}
}

func (s *Source) text() string {
	return either(s, "M\xfcller", "tea", "<\"é\u2028>", "\ufffd", "null")
}

// special returns a value of a type that has rules of its own, and otherwise nil.
func (s *Source) special(t reflect.Type) any {
	switch reflect.New(t).Interface().(type) {
	case *time.Time:
		noon := time.Date(2020, 2, 29, 12, 0, 0, 5, time.UTC)
		if s.harms() { // the same text as another time, or an offset that JSON cannot hold
			return noon.In(time.FixedZone("", pick(s, 0, 3208)))
		}
		return pick(s, noon, noon.In(time.FixedZone("", 7200)))
	case *netip.Addr:
		return pick(s, netip.IPv6Loopback(), netip.AddrFrom4([4]byte{192, 0, 2, 1}))
	case *big.Int:
		return *new(big.Int).Lsh(big.NewInt(-5), s.rand.UintN(100))
	case *any:
		return either[any](s, pick[any](s, int64(1<<53+1), Opaque{1}, "\xff"), 7, "text", 0.5, true, int64(1<<60))
	case *Money:
		return Money{s.rand.Int64()}
	case *Label:
		return Label{s.text()}
	case *Stock:
		return either[Stock](s, -1, 3)
	case *Rounded:
		return either[Rounded](s, 2.5, 4)
	case *Folded:
		return Folded{either(s, "Tea", "tea", "milk")}
	case *User:
		return User{"ann", either(s, "secret", "")}
	case *Opaque:
		return Opaque{either(s, 1, 0)}
	}
	return nil
}

// Describe returns a text that is the same for equal values. Nil and empty slices and maps are equal,
// as are numbers of different types in an interface. shares reports whether the value has a pointer or a
// map in two places.
func Describe(pointer any) (text string, shares bool) {
	d := describer{seen: make(map[[2]any]bool)}
	text = d.describe(reflect.ValueOf(pointer).Elem())
	return text, d.shares
}

type describer struct {
	seen   map[[2]any]bool
	shares bool
}

func (d *describer) describe(v reflect.Value) string {
	if v.Kind() == reflect.Interface && !v.IsNil() {
		v = v.Elem()
	}

	switch value := v.Interface().(type) {
	case time.Time:
		return value.Format("2006-01-02T15:04:05.999999999-07:00:00")
	case big.Int:
		return value.String()
	case netip.Addr, Money, Label, Opaque:
		return fmt.Sprintf("%#v", value)
	case float64:
		if value == math.Trunc(value) {
			return fmt.Sprintf("%.0f", value)
		}
	}

	if k := v.Kind(); (k == reflect.Pointer || k == reflect.Map) && !v.IsNil() {
		at := [2]any{v.Pointer(), v.Type()}
		d.shares, d.seen[at] = d.shares || d.seen[at], true
	}

	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return "nil"
		}
		parts = append(parts, d.describe(v.Elem()))
	case reflect.Struct:
		for _, part := range v.Fields() {
			parts = append(parts, d.describe(part))
		}
	case reflect.Slice, reflect.Array:
		for _, part := range v.Seq2() {
			parts = append(parts, d.describe(part))
		}
	case reflect.Map:
		for key, part := range v.Seq2() {
			parts = append(parts, d.describe(key)+":"+d.describe(part))
		}
		slices.Sort(parts)
	case reflect.String:
		return fmt.Sprintf("%+q", v.String())
	default:
		return fmt.Sprint(v.Interface())
	}
	return "(" + strings.Join(parts, " ") + ")"
}
