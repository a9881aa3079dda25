package forward

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/transport"
)

// probeWait is how long a probe waits for the answer of a holder.
const probeWait = 5 * time.Second

// isVacant reports whether an attempt has failed because no node serves the duty. errNotServed is
// the usual refusal and has no code, so only its text crosses a hop.
func isVacant(err error) bool {
	if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
		return remote.Code != codeFull && remote.Code != codeDraining
	}
	return errors.Is(err, errNoHolder) || errors.Is(err, errNotServed) ||
		errors.Is(err, errNoHandler) || errors.Is(err, transport.ErrNoHandler)
}

// prober is a Handler, as the node's monitor sees it.
type prober Handler

// Probe implements duty.Prober. It asks for an admission, and hangs up instead of sending a request.
func (p *prober) Probe(ctx context.Context, id duty.ID) (duty.Cause, bool) {
	h := (*Handler)(p)
	if err := h.mistake(); err != nil {
		return duty.Cause{Mistake: err.Error()}, true
	}

	holder, err := h.node.host.Holder(id)
	switch {
	case err != nil:
	case holder == "":
		err = errNoHolder
	case holder == h.node.Name():
		if !h.node.serves(id) {
			err = h.node.refusal(id)
		}
	default:
		x := &relay{attempts: &attempts{node: h.node, id: id, wait: wait{deadline: time.Now().Add(probeWait)}}}
		x.r = new(http.Request).WithContext(ctx)
		header := encodeOpening(id, x.r, false)
		header[probeKey] = "1"
		if err = x.open(holder, header); err == nil {
			x.reset()
		}
	}
	return duty.Cause{Holder: holder}, isVacant(err)
}
