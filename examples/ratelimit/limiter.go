package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/netip"
	"time"

	"github.com/kith-go/kith/kv"
)

// countTimeout outlasts an election. Without a majority, each request waits this long.
const countTimeout = 3 * time.Second

// limits configure the middleware. The window of a client begins with its first request.
type limits struct {
	window   time.Duration
	requests int64 // of one client in a window

	// clients is how many keys the clients may create in a window. Each lasts for one window, so at most
	// twice as many exist, with about 200 bytes of the quota each: 40 MB for a limit of 100,000.
	// Without it, a flood from many addresses could fill the quota that all your keys share.
	clients int64

	// failOpen serves requests that cannot be counted, as without a majority. That suits a limit that
	// protects capacity. Leave it off for one that protects passwords or money: they get 503.
	failOpen bool
}

// limit answers requests beyond the limits with 429, and passes the others to next.
func limit(store *kv.Store, l limits, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A client must not escape the count by hanging up.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), countTimeout)
		wait, err := l.count(ctx, store, "ratelimit/hits/"+clientOf(r))
		cancel()
		if err != nil {
			log.Print(err) // no retry: the request may have been counted
		}

		switch {
		case err != nil && !l.failOpen:
			refuse(w, http.StatusServiceUnavailable, countTimeout)
		case wait > 0:
			refuse(w, http.StatusTooManyRequests, wait)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// count counts a request, or returns how long its client must wait.
func (l limits) count(ctx context.Context, store *kv.Store, key string) (wait time.Duration, err error) {
	// A refused Add is a write, too. A count never falls within its window, so this node's own copy
	// can refuse a flood. Near the end of the window, the cluster decides.
	seen, err := kv.Typed[int64](store.Stale(), "", nil).Get(ctx, key)
	if err == nil && seen.Value >= l.requests && seen.TTL > time.Second {
		return seen.TTL, nil
	}

	hit := kv.OpAdd(key, 1, kv.TTL(l.window), kv.AtMost(l.requests))
	newClient := kv.OpAdd("ratelimit/clients", 1, kv.TTL(l.window), kv.AtMost(l.clients))
	_, err = store.Commit(ctx, kv.Txn().If(kv.IfExists().Of(key)).Then(hit).Else(newClient, hit))
	if full, ok := errors.AsType[*kv.BoundError](err); ok {
		return max(full.TTL, time.Second), nil
	}
	return 0, err
}

// clientOf returns the client's IPv4 address or IPv6 network. Behind a proxy, use the authenticated
// user instead, but never a header that clients can choose.
func clientOf(r *http.Request) string {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // over TCP it is valid
	addr := remote.Addr().Unmap()
	return netip.PrefixFrom(addr, min(addr.BitLen(), 64)).Masked().String()
}

func refuse(w http.ResponseWriter, status int, wait time.Duration) {
	w.Header().Set("Retry-After", fmt.Sprint(int64((wait+time.Second-1)/time.Second)))
	http.Error(w, http.StatusText(status), status)
}
