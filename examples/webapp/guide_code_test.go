package main

// This file has the code of docs/web-services.md, which guide_test.go runs.

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

import (
	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
	"github.com/kith-go/kith/transport"
)

type site struct {
	node     *kith.Node
	sessions *scs.SessionManager
	logins   *ratelimit.Limiter
}

func routes(node *kith.Node, secret []byte, balancers ...netip.Prefix) (http.Handler, error) {
	keyring, err := kv.NewKeyring(secret)
	if err != nil {
		return nil, err
	}
	store, err1 := kithscs.New(node, keyring)
	logins, err2 := ratelimit.New(node, "login", ratelimit.Limit{Calls: 5, Per: time.Minute})
	calls, err3 := ratelimit.New(node, "api", ratelimit.Limit{Calls: 100, Per: time.Minute})
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}

	s := &site{node, scs.New(), logins}
	s.sessions.Store = store
	s.sessions.Cookie.Secure = true // needs HTTPS
	limit := calls.Middleware(ratelimit.ByAddress(balancers...))

	api := http.NewServeMux()
	api.HandleFunc("POST /api/login", s.login)
	api.HandleFunc("GET /api/events", s.events)

	mux := http.NewServeMux() // add pages without a login here
	mux.Handle("/api/", limit(s.sessions.LoadAndSave(api)))
	mux.Handle("POST /api/logout", s.sessions.LoadAndSave(http.HandlerFunc(s.logout))) // never limited
	return http.NewCrossOriginProtection().Handler(mux), nil
}

func (s *site) user(ctx context.Context) string { return s.sessions.GetString(ctx, "user") }

func (s *site) login(w http.ResponseWriter, r *http.Request) {
	ctx, name := r.Context(), strings.ToLower(r.PostFormValue("name"))
	attempt, err := s.logins.Allow(ctx, name)
	if err != nil {
		http.Error(w, "try again", http.StatusServiceUnavailable)
	} else if !attempt.Allowed {
		w.Header().Set("Retry-After", fmt.Sprint(math.Ceil(attempt.RetryAfter.Seconds())))
		http.Error(w, "too many attempts", http.StatusTooManyRequests)
	} else if id, ok := authenticate(name, r.PostFormValue("password")); !ok {
		http.Error(w, "wrong name or password", http.StatusUnauthorized)
	} else if s.logins.Reset(ctx, name) != nil || s.sessions.RenewToken(ctx) != nil {
		http.Error(w, "try again", http.StatusServiceUnavailable)
	} else {
		s.sessions.Put(ctx, "user", id)
	}
}

func (s *site) logout(w http.ResponseWriter, r *http.Request) {
	ctx := context.WithoutCancel(r.Context())
	user := s.user(ctx)
	defer s.node.Publish(ctx, "user."+user, nil) // streams check their sessions

	var err error
	if user != "" && r.FormValue("everywhere") != "" {
		err = s.sessions.Iterate(ctx, func(other context.Context) error {
			if s.user(other) != user {
				return nil
			}
			return s.sessions.Destroy(other)
		})
	}
	if err != nil || s.sessions.Destroy(ctx) != nil {
		http.Error(w, "try again", http.StatusServiceUnavailable)
	}
}

func (s *site) events(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	if s.user(ctx) == "" {
		http.Error(w, "sign in first", http.StatusUnauthorized)
		return
	}
	sub, err := s.node.Subscribe("user."+s.user(ctx), transport.Exact())
	if err != nil {
		http.Error(w, "try again", http.StatusServiceUnavailable)
		return
	}
	defer sub.Close()

	w.Header().Set("Content-Type", "text/event-stream")
	const reload = "event: reload\ndata:"
	if sub.Ready(ctx) != nil {
		return
	}
	for event := reload; ctx.Err() == nil; {
		if _, found, _ := s.sessions.Store.Find(s.sessions.Token(ctx)); !found {
			return
		}
		fmt.Fprint(w, event, "\n\n")
		http.NewResponseController(w).Flush()

		quiet, cancel := context.WithTimeout(ctx, 15*time.Second)
		m, err := sub.Next(quiet)
		cancel()
		if _, lag := errors.AsType[*transport.LagError](err); lag {
			event = reload
		} else if errors.Is(err, transport.ErrClosed) {
			return
		} else if len(m.Body) > 0 {
			event = "data: " + string(m.Body)
		} else {
			event = ": heartbeat"
		}
	}
}

func codeKey(code string) string { return fmt.Sprintf("codes/%x", sha256.Sum256([]byte(code))) }

func issue(ctx context.Context, keys *kv.Store, user string) (string, error) {
	code := rand.Text()
	_, err := keys.Set(ctx, codeKey(code), []byte(user), kv.TTL(10*time.Minute))
	return code, err
}

func redeem(ctx context.Context, keys *kv.Store, code string) (user string, err error) {
	used, err := keys.Commit(ctx, kv.Txn().Then(kv.OpGet(codeKey(code)), kv.OpDelete(codeKey(code))))
	if err != nil || !used.Results[0].Found {
		return "", err
	}
	return string(used.Results[0].Value), nil
}

func invalidate(ctx context.Context, node *kith.Node, clearCache func()) error {
	changed := node.KV().Event("prices")
	seen, err := changed.Revision(ctx)
	for ; err == nil; seen, err = changed.Wait(ctx, seen) {
		clearCache()
	}
	return err
}
