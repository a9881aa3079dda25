package httpreuse

import (
	"context"
	"net/http/httptrace"
)

// withTrace is [httptrace.WithClientTrace] for three hooks. That function combines traces by
// reflection, which costs more than the rest of this package.
func withTrace(ctx context.Context, gotConn func(httptrace.GotConnInfo), wroteHeaders, gotFirstByte func()) context.Context {
	var trace httptrace.ClientTrace
	if outer := httptrace.ContextClientTrace(ctx); outer != nil {
		trace = *outer
	}

	outerGotConn := trace.GotConn
	trace.GotConn = func(got httptrace.GotConnInfo) {
		gotConn(got)
		if outerGotConn != nil {
			outerGotConn(got)
		}
	}
	trace.WroteHeaders = both(wroteHeaders, trace.WroteHeaders)
	trace.GotFirstResponseByte = both(gotFirstByte, trace.GotFirstResponseByte)

	return tracedContext{ctx, httptrace.WithClientTrace(context.Background(), &trace)}
}

// both returns a function that calls first, and then second unless that is nil.
func both(first, second func()) func() {
	if second == nil {
		return first
	}
	return func() {
		first()
		second()
	}
}

// tracedContext replaces the trace of a context with the trace of another context.
type tracedContext struct {
	context.Context
	trace context.Context
}

func (c tracedContext) Value(key any) any {
	if v := c.trace.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}
