package late

import "context"

type meterKey struct{}

// NewContext returns a context that carries m. The context of a node does, so that its parts need
// no meter in their public API.
func NewContext(ctx context.Context, m *Meter) context.Context {
	return context.WithValue(ctx, meterKey{}, m)
}

// From returns the meter that ctx carries, or nil.
func From(ctx context.Context) *Meter {
	m, _ := ctx.Value(meterKey{}).(*Meter)
	return m
}

// Behind returns the meter behind a value of a public interface: the result of v's method Meter, or
// nil if v has no such method.
func Behind(v any) *Meter {
	if source, ok := v.(interface{ Meter() *Meter }); ok {
		return source.Meter()
	}
	return nil
}
