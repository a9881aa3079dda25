package redis

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"

	goredis "github.com/redis/go-redis/v9"
)

// The parts of a gateway that report errors of Redis.
const (
	takingPart = iota
	forwardingPart
	parts
)

// health is the last result of each part of a gateway. It logs one line when the kind of the errors changes.
type health struct {
	log     *slog.Logger
	explain func(error) string

	mu     sync.Mutex
	errors [parts]error
	kind   string
}

var errConnecting = errors.New("not connected yet")

func newHealth(log *slog.Logger, explain func(error) string) *health {
	h := &health{log: log, explain: explain, errors: [parts]error{errConnecting, errConnecting}}
	h.kind = h.kindLocked()
	return h
}

// report records the result of a part: nil or an error.
func (h *health) report(part int, err error) {
	h.mu.Lock()
	h.errors[part] = err
	kind := h.kindLocked()
	changed := kind != h.kind
	h.kind = kind
	h.mu.Unlock()
	switch {
	case !changed:
	case kind == "":
		h.log.Info("serving functions through Redis")
	case err != nil:
		h.log.Warn("cannot use Redis; trying again", "error", h.explain(err))
	}
}

// problem returns the text of the errors, "" without one.
func (h *health) problem() string {
	h.mu.Lock()
	latest := h.errors
	h.mu.Unlock()

	var texts []string
	for _, err := range latest {
		if err == nil {
			continue
		}
		if text := h.explain(err); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}

// kindLocked summarizes the errors: "" for none, otherwise their codes in Redis.
func (h *health) kindLocked() string {
	var kinds []string
	for _, err := range h.errors {
		if e, ok := errors.AsType[goredis.Error](err); ok {
			code, _, _ := strings.Cut(errorText(e), " ")
			kinds = append(kinds, code)
		} else if err != nil && err != errConnecting {
			kinds = append(kinds, "unreachable")
		}
	}
	if kinds == nil && slices.Contains(h.errors[:], errConnecting) {
		return "connecting"
	}
	slices.Sort(kinds)
	return strings.Join(slices.Compact(kinds), " ")
}
