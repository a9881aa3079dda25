package httpapi

import (
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// fences returns a condition for each value of the parameter if-held. They go before other
// conditions, so that a former holder gets kv.ErrNotHeld and not a conflict, which it would retry.
func (p *parameters) fences() (all []kv.Condition) {
	for _, text := range p.values[httpwire.FenceParameter] {
		fence, err := httpwire.ParseFence(text)
		if err != nil {
			p.fail("%s: %w", httpwire.FenceParameter, err)
		}
		all = append(all, kv.IfHeld(fence))
	}
	return all
}
