package client

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/service"
)

// Services is the reply to GET /services.
type Services struct {
	// Services are sorted by name.
	Services []service.View `json:"services"`
}

// Services returns the registry with which programs announce their addresses, and find each other.
// Each registration has a session of its own, and lasts until it is closed.
func (c *Client) Services() *service.Registry {
	return service.NewRegistry(service.Backend{
		Get:       c.getService,
		List:      c.listServices,
		Watch:     c.watchService,
		Join:      c.joinService,
		Temporary: isTemporary,
		Logger:    slog.New(slog.DiscardHandler),
		Go: func(keep func(context.Context), _ func() []string) error {
			go keep(context.Background()) // Registration.Close waits for it
			return nil
		},
	})
}

func (c *Client) serviceRequest(path string, stale bool) request {
	r := request{path: path}
	if stale || c.stale {
		r.query = url.Values{"stale": {"true"}}
	}
	return r
}

func (c *Client) getService(ctx context.Context, name string, stale bool) (view service.View, err error) {
	r := c.serviceRequest(namePath("/services/", name), stale)
	if _, err = c.decode(ctx, r, &view); err == nil && view.Name != name {
		return service.View{}, r.invalidReply(c, "it does not name the service")
	}
	return view, err
}

func (c *Client) listServices(ctx context.Context, stale bool) ([]service.View, error) {
	var all Services
	r := c.serviceRequest("/services", stale)
	_, err := c.decode(ctx, r, &all)
	if err == nil && all.Services == nil {
		err = r.invalidReply(c, "it has no list of services")
	}
	return all.Services, err
}

// joinService adds a member in a session of its own.
func (c *Client) joinService(ctx context.Context, group, name string, data []byte, ttl time.Duration) (service.Member, error) {
	// A service has no work to stop before its session ends, so a short TTL may have a short grace.
	s, err := c.Session(ctx, SessionOptions{TTL: ttl, Grace: min(ttl/10, DefaultSessionGrace)})
	if err != nil {
		return service.Member{}, err
	}

	member, err := s.Join(ctx, group, JoinOptions{Name: name, Data: data})
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		s.Close(ctx) // if Close fails, the session expires
		return service.Member{}, err
	}

	leave := func(ctx context.Context) error {
		if s.Context().Err() == nil {
			return s.Close(ctx)
		}

		s.Close(ctx) // Close lets a lost session expire
		if err := s.c.EndSession(ctx, s.ID()); !errors.Is(err, ErrSessionEnded) {
			return err
		}
		return nil
	}
	return service.Member{Context: member.Context(), Update: member.Update, Leave: leave}, nil
}

// isTemporary reports whether a request may succeed later without a change of the configuration.
func isTemporary(err error) bool {
	for _, final := range []error{kv.ErrInvalid, kv.ErrQuota, errInvalidSession, ErrTLS, fs.ErrPermission} {
		if errors.Is(err, final) {
			return false
		}
	}

	e, ok := errors.AsType[*ReplyError](err)
	return !ok || e.Code >= http.StatusInternalServerError ||
		e.Code == http.StatusTooManyRequests || e.Code == http.StatusRequestTimeout
}

// watchService returns the latest view of a service, from one stream after the other.
func (c *Client) watchService(ctx context.Context, name string) iter.Seq2[service.View, error] {
	return func(yield func(service.View, error) bool) {
		var following sync.WaitGroup
		defer following.Wait()
		ctx, end := context.WithCancelCause(ctx)
		defer end(nil)

		w := &serviceWatch{end: end, changed: make(chan struct{}, 1)}
		following.Go(func() { end(w.follow(ctx, c.OnStale(w.setStale), name)) })

		for {
			select {
			case <-w.changed:
				if !yield(w.latest(), nil) {
					return
				}
			case <-ctx.Done():
				yield(service.View{}, context.Cause(ctx))
				return
			}
		}
	}
}

// serviceWatch is one loop over a watch of a service. It is safe for concurrent use.
type serviceWatch struct {
	end     context.CancelCauseFunc
	changed chan struct{} // signalled after the fields below have changed, and only with a view

	mu     sync.Mutex   // guards the fields below
	view   service.View // without a name before the first one
	stale  bool         // the agent of the present stream is silent or stale
	broken bool         // the last stream has ended, and the next one has had no view yet
}

// follow reads streams until ctx ends or an error is final, and returns why it has ended.
func (w *serviceWatch) follow(ctx context.Context, c *Client, name string) error {
	r := request{path: namePath("/services/", name)}
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}

	for {
		for view, err := range follow(ctx, c, r, decodeService, func() cursor[service.View] { return serviceCursor{} }) {
			if err == nil {
				w.change(func() { w.view, w.broken = view, false })
				backoff.Reset()
			} else if !isTemporary(err) || !w.change(func() { w.stale, w.broken = false, true }) {
				return err
			}
		}

		if !backoff.Sleep(ctx) {
			return context.Cause(ctx)
		}
	}
}

// setStale records the beginning and the end of an outage. An outage before the first view makes
// the watch fail.
func (w *serviceWatch) setStale(err error) {
	if !w.change(func() { w.stale = err != nil }) && err != nil {
		w.end(err)
	}
}

// change calls set to change the guarded fields, and reports whether there is a view.
func (w *serviceWatch) change(set func()) bool {
	w.mu.Lock()
	set()
	begun := w.view.Name != ""
	w.mu.Unlock()

	if begun {
		wakeup.Signal(w.changed)
	}
	return begun
}

func (w *serviceWatch) latest() service.View {
	w.mu.Lock()
	defer w.mu.Unlock()

	view := w.view
	view.Stale = view.Stale || w.stale || w.broken
	return view
}

func decodeService(event, data string) (view service.View, known bool, err error) {
	if event != httpwire.EventView {
		return view, false, nil
	}
	return view, true, json.Unmarshal([]byte(data), &view)
}

// serviceCursor needs no position: each stream begins with the present state.
type serviceCursor struct{}

func (serviceCursor) resume(url.Values) {}

func (serviceCursor) advance(v service.View, yield func(service.View) bool) bool { return yield(v) }
