package main

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith/bench/harness"
)

// operation is what callers do.
type operation string

const (
	refusedCalls   operation = "refused calls"
	allowedCalls   operation = "allowed calls"
	sessionLoads   operation = "requests that load a session"
	sessionWrites  operation = "requests with IdleTimeout"
	sessionTouches operation = "requests with IdleTimeout and TouchAfter"
)

// writes reports whether the operation depends on a system's durability.
func (op operation) writes() bool {
	return op == allowedCalls || op == sessionWrites || op == sessionTouches
}

// loadJob is a closed loop in which each caller does Op.
type loadJob struct {
	harness.Loop
	Op operation
}

// ProfileName implements [harness.Profiled].
func (j *loadJob) ProfileName() string { return string(j.Op) }

// Run returns a *harness.Sample.
func (j *loadJob) Run(ctx context.Context, b backend) (_ any, err error) {
	var do func(context.Context) error
	switch j.Op {
	case refusedCalls:
		do, err = refusal(ctx, b)
	case allowedCalls:
		do, err = admission(b)
	case sessionLoads:
		do = request(b.sessions(false), 0)
	case sessionWrites:
		do = request(b.sessions(false), time.Hour)
	case sessionTouches:
		do = request(b.sessions(true), time.Hour)
	default:
		err = fmt.Errorf("unknown operation %q", j.Op)
	}
	if err != nil {
		return nil, err
	}
	return j.Loop.Run(ctx, func(int) func(context.Context) error { return do })
}

// expect returns an error unless a call of the client has this result.
func (allow allowFunc) expect(ctx context.Context, client string, want bool) error {
	allowed, err := allow(ctx, client)
	if err == nil && allowed != want {
		return fmt.Errorf("the call of %s: allowed is %v, want %v", client, allowed, want)
	}
	return err
}

// refusal uses up the limit of a client, and returns a function that calls for that client.
func refusal(ctx context.Context, b backend) (func(context.Context) error, error) {
	client := address(0)
	allow, err := b.limiter("refused", 1)
	if err == nil {
		_, err = allow(ctx, client)
	}
	return func(ctx context.Context) error { return allow.expect(ctx, client, false) }, err
}

// admission returns a function that calls for a random client.
func admission(b backend) (func(context.Context) error, error) {
	allow, err := b.limiter("allowed", 100_000)
	clients := generate(population, address)
	return func(ctx context.Context) error { return allow.expect(ctx, clients[rand.IntN(population)], true) }, err
}

// request returns a function that serves a request of a random session.
func request(store scs.Store, idleTimeout time.Duration) func(context.Context) error {
	sessions := *defaultSessions
	sessions.Store, sessions.IdleTimeout = store, idleTimeout
	handler := sessions.LoadAndSave(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if sessions.GetString(r.Context(), "user") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))

	cookies := generate(population, func(i int) string { return sessions.Cookie.Name + "=" + token(i) })
	return func(ctx context.Context) error {
		r := &http.Request{Header: http.Header{"Cookie": {cookies[rand.IntN(population)]}}}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r.WithContext(ctx))
		if w.Code != http.StatusOK {
			return fmt.Errorf("status %d", w.Code)
		}
		return nil
	}
}

var defaultSessions = scs.New()

// item is what a fillJob creates.
type item string

const (
	clientItem  item = "client"
	sessionItem item = "session"
)

// fillJob creates the items with the numbers From to To-1.
type fillJob struct {
	Item     item
	From, To int
}

// Run returns the bytes that the server uses afterwards.
func (j *fillJob) Run(ctx context.Context, b backend) (any, error) {
	allow, err := b.limiter("filled", 1) // Redis keeps a count until the client has its whole limit again
	if err != nil {
		return nil, err
	}

	store, expiry := b.sessions(false), time.Now().Add(24*time.Hour).UTC()
	data, err := defaultSessions.Codec.Encode(expiry, map[string]any{"user": "alice@example.com"})
	if err != nil {
		return nil, err
	}

	err = harness.Parallel(callers, j.To-j.From, func(_, i int) error {
		if j.Item == clientItem {
			return allow.expect(ctx, address(j.From+i), true)
		}
		return store.CommitCtx(ctx, token(j.From+i), data, expiry)
	})
	if err != nil {
		return nil, err
	}
	return b.memory(ctx)
}

// address returns the IP address of a client.
func address(i int) string {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}).String()
}

// token returns the token of a session, in scs's format.
func token(i int) string {
	hash := sha256.Sum256([]byte(strconv.Itoa(i)))
	return base64.RawURLEncoding.EncodeToString(hash[:])
}

func generate(n int, name func(int) string) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = name(i)
	}
	return names
}
