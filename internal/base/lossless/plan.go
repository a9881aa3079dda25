package lossless

import (
	"cmp"
	"encoding"
	"encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// plan describes how encoding/json treats a type. It does not change once planOf has returned it.
type plan struct {
	t      reflect.Type
	kind   reflect.Kind
	traits trait // of the type and all its parts

	byValue, byPointer bool // it has a method for encoding, with that receiver
	decodes            bool // it has a method for decoding
	standard           standard
	target             bool // the outermost type has pointers to this type

	key, elem *plan

	// These describe a struct.
	fields  []*field // its own, without hidden and unexported ones
	members []*field // those that JSON names, also from embedded structs
	rest    *field   // takes all other members; may be nil
	private []int    // the indexes of its unexported fields
	stores  bool     // it has exported data
	opaque  bool     // all its data is unexported
	guarded bool     // it has a mutex
}

// trait is a reason for a check.
type trait uint8

const (
	unproven  trait = 1 << iota // only decoding shows whether a value comes back equal
	inspected                   // an inspection shows it
	timed                       // an inspection shows it, and is only needed for a time that is not in UTC
	referring                   // memory that a state may share
	recursive
	oneWay // JSON that the type cannot decode
)

// standard classifies the types of the standard library that need no decoding to be trusted.
type standard uint8

const (
	exact standard = iota + 1 // comes back equal whenever its method succeeds
	rawJSON
	instant
	immutable // also: a shared pointer to it is no loss
	mutex
)

var standards = map[string]standard{
	"encoding/json.Number": exact, "math/big.Int": exact, "net.IP": exact, "net/netip.Addr": exact, "uuid.UUID": exact,

	"encoding/json/jsontext.Value": rawJSON,
	"time.Time":                    instant,
	"time.Location":                immutable,
	"regexp.Regexp":                immutable,
	"sync.Mutex":                   mutex,
	"sync.RWMutex":                 mutex,
}

// field is a field of a struct.
type field struct {
	*plan
	goName, name string
	index        int
	path         []int // the indexes from the struct whose JSON has the field

	inline     bool // its fields are members of the outer object
	shadowed   bool // another field has its name, so JSON drops it
	hasMethods bool // so IsZero may decide whether it is omitted
	sealed     bool // an embedded pointer that the decoder cannot set

	tagged, omitEmpty, omitZero, quoted, strictCase bool // from its tag
}

// plans has the plan of each type that was used, as encoding/json keeps its encoders.
var plans sync.Map

func planOf(t reflect.Type) *plan {
	if p, ok := plans.Load(t); ok {
		return p.(*plan)
	}

	b := planner{byType: make(map[reflect.Type]*plan), targets: make(map[reflect.Type]bool)}
	p := b.plan(t)
	b.finish()
	plans.Store(t, p)
	return p
}

// EncodesItself reports whether a type or its pointer has a method for encoding.
func EncodesItself(t reflect.Type) bool { return hasEncoder(reflect.PointerTo(t)) }

func hasEncoder(t reflect.Type) bool {
	return implements[json.MarshalerTo](t) || implements[json.Marshaler](t) ||
		implements[encoding.TextAppender](t) || implements[encoding.TextMarshaler](t)
}

func hasDecoder(t reflect.Type) bool {
	return implements[json.UnmarshalerFrom](t) || implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t)
}

func implements[Interface any](t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[Interface]())
}

// IsHidden reports whether the program has excluded a field from JSON.
func IsHidden(f reflect.StructField) bool { return f.Tag.Get("json") == "-" || f.Name == "_" }

func (p *plan) encodes() bool { return p.byValue || p.byPointer }

// ownsFormat reports whether the JSON of the type may have nothing in common with its fields.
func (p *plan) ownsFormat() bool { return p.encodes() && p.decodes }

func (p *plan) isOneWay() bool {
	return p.encodes() && !p.decodes || p.kind == reflect.Interface && p.t.NumMethod() > 0
}

// isPlainKey reports whether different map keys of the type have different names.
func (p *plan) isPlainKey() bool {
	return !p.encodes() && !p.decodes && (p.kind == reflect.String || isInteger(p.kind))
}

func isInteger(k reflect.Kind) bool { return reflect.Int <= k && k <= reflect.Uintptr }

// member returns the field into which the decoder reads a member, or nil.
func (p *plan) member(name string) (found *field) {
	for _, f := range p.members {
		if f.name == name {
			return f
		}
		if !f.strictCase && strings.EqualFold(f.name, name) && (found == nil || len(f.path) < len(found.path)) {
			found = f
		}
	}
	return found
}

// planner makes the plans of one type and its parts.
type planner struct {
	byType  map[reflect.Type]*plan
	targets map[reflect.Type]bool
	all     []*plan
	open    []*plan // that are being made
}

func (b *planner) add(t reflect.Type) *plan {
	p := &plan{t: t, kind: t.Kind(), standard: standards[t.PkgPath()+"."+t.Name()]}
	if p.kind == reflect.Pointer {
		b.targets[t.Elem()] = true
	} else if p.kind != reflect.Interface {
		p.byValue, p.decodes = hasEncoder(t), hasDecoder(reflect.PointerTo(t))
		p.byPointer = !p.byValue && EncodesItself(t)
	}
	b.all = append(b.all, p)
	return p
}

func (b *planner) plan(t reflect.Type) *plan {
	if p := b.byType[t]; p != nil {
		if slices.Contains(b.open, p) {
			p.traits |= recursive
		}
		return p
	}

	p := b.add(t)
	b.byType[t], b.open = p, append(b.open, p)
	switch p.kind {
	case reflect.Map:
		p.key, p.elem = b.plan(t.Key()), b.plan(t.Elem())
	case reflect.Pointer, reflect.Slice, reflect.Array:
		p.elem = b.plan(t.Elem())
	case reflect.Struct:
		b.addFields(p, p, nil, []reflect.Type{t})
		p.dropShadowed()
	}
	b.open = b.open[:len(b.open)-1]
	return p
}

// addFields adds the fields of p, which is outer or a struct that outer embeds at path.
func (b *planner) addFields(outer, p *plan, path []int, embedding []reflect.Type) {
	hasPrivate := false
	for sf := range p.t.Fields() {
		t := sf.Type
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		isMutex := standards[t.PkgPath()+"."+t.Name()] == mutex
		if p.guarded = p.guarded || isMutex; IsHidden(sf) {
			continue
		}
		if !sf.IsExported() && !(sf.Anonymous && t.Kind() == reflect.Struct) {
			p.private, hasPrivate = append(p.private, sf.Index[0]), true
			continue
		}

		f, embeds := newField(sf, path)
		p.fields = append(p.fields, f)
		switch {
		case embeds && t.Kind() == reflect.Struct && slices.Contains(embedding, t):
			f.plan, f.shadowed = b.plan(sf.Type), true
		case embeds && t.Kind() == reflect.Struct:
			inner := b.add(t) // a plan of its own, because shadowing depends on outer
			b.addFields(outer, inner, f.path, append(slices.Clip(embedding), t))
			if f.plan, f.inline = inner, true; t != sf.Type {
				f.plan = b.add(sf.Type)
				f.elem = inner
			}
			if inner.opaque && !sf.IsExported() {
				inner.opaque, hasPrivate = false, true
				p.private = append(p.private, f.index)
			}
			p.stores = p.stores || inner.stores
			continue
		case embeds && !sf.Anonymous && (t.Kind() == reflect.Map || standards[t.PkgPath()+"."+t.Name()] == rawJSON):
			f.plan, outer.rest = b.plan(sf.Type), f
		default:
			f.plan, outer.members = b.plan(sf.Type), append(outer.members, f)
		}
		p.stores = p.stores || !isMutex
	}
	p.opaque = hasPrivate && !p.stores && p.standard != mutex
}

// newField reads the tag of a field, and reports whether it asks for embedding.
func newField(sf reflect.StructField, outer []int) (_ *field, embeds bool) {
	tag := strings.Split(sf.Tag.Get("json"), ",")
	has := func(option string) bool { return slices.Contains(tag[1:], option) }
	name := tag[0][:strings.IndexAny(tag[0]+`"`, "\"'`\\")]

	return &field{
		goName:     sf.Name,
		name:       cmp.Or(name, sf.Name),
		index:      sf.Index[0],
		path:       append(slices.Clip(outer), sf.Index[0]),
		sealed:     !sf.IsExported() && sf.Type.Kind() == reflect.Pointer,
		hasMethods: sf.Type.NumMethod() > 0,
		tagged:     name != "",
		omitEmpty:  has("omitempty"),
		omitZero:   has("omitzero"),
		quoted:     has("string"),
		strictCase: has("case:strict"),
	}, name == "" && (sf.Anonymous || has("embed"))
}

// dropShadowed keeps, of the members with one name, only a field that is outermost or, at the same
// depth, the only one with a name in its tag.
func (p *plan) dropShadowed() {
	for _, f := range p.members {
		f.shadowed = slices.ContainsFunc(p.members, func(other *field) bool {
			return other != f && other.name == f.name &&
				(len(other.path) < len(f.path) || len(other.path) == len(f.path) && (other.tagged || !f.tagged))
		})
	}
	p.members = slices.DeleteFunc(p.members, func(f *field) bool { return f.shadowed })
}

// finish sets the traits of all plans.
func (b *planner) finish() {
	for changed := true; changed; { // types can refer to each other
		changed = false
		for _, p := range slices.Backward(b.all) {
			p.target = b.targets[p.t] && p.t.Size() > 0 && p.standard != immutable
			if all := p.traits | p.findTraits(); all != p.traits {
				p.traits, changed = all, true
			}
		}
	}
}

func (p *plan) findTraits() (all trait) {
	if p.target || p.kind == reflect.Map {
		all |= referring
	}
	if p.isOneWay() {
		all |= oneWay
	}

	switch {
	case p.standard == instant:
		return all | timed
	case p.standard == exact && p.byPointer:
		return all | inspected
	case p.standard == exact, p.standard == rawJSON, p.standard == mutex:
		return all
	case p.encodes(), p.decodes, p.kind == reflect.Interface:
		all |= unproven | inspected
	case p.opaque:
		all |= inspected
	case p.rest != nil, p.key != nil && !p.key.isPlainKey() && p.key.standard != exact:
		all |= unproven // two members can have one name
	case p.kind == reflect.Pointer && (p.elem.kind == reflect.Pointer || p.elem.standard == rawJSON):
		all |= unproven // null is also the JSON of the target
	case p.kind == reflect.Pointer && (p.elem.kind == reflect.Slice || p.elem.kind == reflect.Map):
		all |= inspected
	}

	for _, part := range []*plan{p.key, p.elem} {
		if part != nil {
			all |= part.traits
		}
	}
	for _, f := range p.fields {
		if all |= f.traits; f.isIrregular() {
			all |= inspected
		}
		if f.sealed {
			all |= oneWay
		}
		if own := indirect(f.plan); f.sealed || f.omitZero && own.standard != instant && implements[zeroer](reflect.PointerTo(own.t)) {
			all |= unproven
		}
	}
	return all
}

// isIrregular reports whether the encoder may drop the field, or ignore its method, whatever the
// traits of its type.
func (f *field) isIrregular() bool {
	return f.shadowed || f.inline && f.encodes() || f.kind == reflect.Pointer && (f.inline || f.omitZero && f.hasMethods)
}

type zeroer interface{ IsZero() bool }

// indirect returns the plan of what p points to, or p.
func indirect(p *plan) *plan {
	if p.kind == reflect.Pointer {
		return p.elem
	}
	return p
}
