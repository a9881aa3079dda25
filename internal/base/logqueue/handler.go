package logqueue

import (
	"context"
	"log/slog"
	"reflect"
	"time"
)

// handler is the slog.Handler in front of a queue.
type handler struct {
	queue *queue

	// target is the program's handler with the attributes and groups of this handler. The writer
	// derives it from the parent's target when it is first needed.
	target slog.Handler
	parent *handler
	derive func(slog.Handler) slog.Handler
}

// resolve returns the target. Only the writer calls it.
func (h *handler) resolve() slog.Handler {
	if h.target == nil {
		h.target = h.derive(h.parent.resolve())
	}
	return h.target
}

// Enabled implements [slog.Handler].
func (h *handler) Enabled(_ context.Context, level slog.Level) bool { return h.queue.enabled(level) }

// Handle implements [slog.Handler].
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	own := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		own.AddAttrs(detach(a))
		return true
	})

	h.queue.add(&entry{ctx: ctx, handler: h, record: own, queued: time.Now()})
	return nil
}

// WithAttrs implements [slog.Handler].
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	own := detachAll(attrs)
	return &handler{queue: h.queue, parent: h, derive: func(to slog.Handler) slog.Handler { return to.WithAttrs(own) }}
}

// WithGroup implements [slog.Handler].
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{queue: h.queue, parent: h, derive: func(to slog.Handler) slog.Handler { return to.WithGroup(name) }}
}

// detach copies the slices in a, which the caller may change before the record is written.
func detach(a slog.Attr) slog.Attr {
	switch a.Value.Kind() {
	case slog.KindGroup:
		a.Value = slog.GroupValue(detachAll(a.Value.Group())...)

	case slog.KindAny:
		if v := reflect.ValueOf(a.Value.Any()); v.Kind() == reflect.Slice && v.Len() > 0 {
			own := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
			reflect.Copy(own, v)
			a.Value = slog.AnyValue(own.Interface())
		}
	}
	return a
}

func detachAll(attrs []slog.Attr) []slog.Attr {
	own := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		own[i] = detach(a)
	}
	return own
}
