package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// decoder decodes the event with this name. known is false for events that this release skips.
type decoder[T any] func(name, data string) (event T, known bool, err error)

// readStream returns the decoded events of one stream, and skips events that decode does not know.
func readStream[T any](ctx context.Context, c *Client, r request, decode decoder[T]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := stream(ctx, c, r, decode, func(event T) bool { return yield(event, nil) }, nil)
		if err != nil {
			var none T
			yield(none, err)
		}
	}
}

// stream passes the events of one stream to handle, and the agent's staleness notices to notified,
// unless notified is nil. It returns nil if either function returns false, and otherwise why the
// stream has ended.
func stream[T any](ctx context.Context, c *Client, r request, decode decoder[T], handle func(T) bool, notified func(stale error) bool) error {
	streamCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.stream = true
	resp, err := c.open(streamCtx, r)
	if err != nil {
		return err
	}
	defer resp.close()

	if kind := resp.Header.Get("Content-Type"); !strings.HasPrefix(kind, "text/event-stream") {
		return r.invalidReply(c, fmt.Sprintf("its type is %q, not that of a stream", kind))
	}
	if r.opened != nil {
		r.opened(resp.from)
	}

	dead := time.AfterFunc(c.silence, func() { cancel(silence{"no heartbeat for", c.silence}) })
	defer dead.Stop()
	events := httpwire.NewEventReader(bufio.NewReader(resp.Body), httpwire.MaxReply, func() { dead.Reset(c.silence) })

	for more := true; more; dead.Reset(c.silence) {
		event, notice, err := nextKnown(events, decode)
		dead.Stop() // while the caller handles the event

		switch {
		case err != nil && ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return c.streamError(r, resp, err)
		case notice == nil:
			more = handle(event)
		default:
			stale := noticeError(resp.from, *notice)
			resp.guard.notify(stale)
			more = notified == nil || notified(stale)
		}
	}
	return nil
}

// streamError returns the error of a stream that could not be read because of err. If the agent is
// at fault, further requests go to the next one.
func (c *Client) streamError(r request, resp *response, err error) error {
	if errors.Is(err, ErrStreamEnded) || errors.Is(err, httpwire.ErrInvalidReply) {
		return fmt.Errorf("kith: %s%s %w", resp.from.base, r.path, err)
	}

	c.leave(resp.from)
	if err = causeOr(resp.ctx, err); errors.Is(err, ErrStale) {
		return err
	}

	err = &UnreachableError{URL: resp.from.base, Err: fmt.Errorf("the connection was lost: %w", err)}
	if isSilent(err) && r.outage != nil && len(c.agents) > 1 {
		return asStale(err) // as if the guard had noticed it first
	}
	return err
}

// noticeError returns why an agent says that it is stale, nil if it says that it is current.
func noticeError(from *agent, n httpwire.Notice) error {
	if n.Kind != httpwire.EventStale {
		return nil
	}
	return &staleError{"kith: " + from.base + ": " + n.Error, httpwire.DecodeError(n.Reason)}
}

// nextKnown returns the next event that decode knows, or the next notice.
func nextKnown[T any](events *httpwire.EventReader, decode decoder[T]) (event T, notice *httpwire.Notice, err error) {
	for {
		name, data, err := events.Next()
		if err != nil {
			return event, nil, err
		}

		switch name {
		case httpwire.EventEnd:
			var end httpwire.Ending
			json.Unmarshal([]byte(data), &end) // the reason is optional
			return event, nil, fmt.Errorf("%w: %s", ErrStreamEnded, end.Reason)
		case httpwire.EventStale, httpwire.EventCurrent:
			notice := &httpwire.Notice{Kind: name}
			json.Unmarshal([]byte(data), notice) // the reason is optional
			return event, notice, nil
		}

		event, known, err := decode(name, data)
		if err != nil {
			return event, nil, fmt.Errorf("%w: %w", httpwire.ErrInvalidReply, err)
		}
		if known {
			return event, nil, nil
		}
	}
}
