// Command logins is a replica of a web service with sessions and a rate limit. touch.go adds TouchAfter.
//
//	logins NAME ADDRESS
package main

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/netip"
	"os"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

var options []kithscs.Option

func main() {
	node, err := kith.Start(context.Background(), kith.Config{Name: os.Args[1], Dir: os.Args[1], PeersPath: "peers.json"})
	check(err)
	keyring, err := kv.NewKeyring(bytes.Repeat([]byte{1}, 32))
	check(err)
	limiter, err := ratelimit.New(node, "calls", ratelimit.Limit{Calls: 3, Per: time.Hour})
	check(err)

	sessions := scs.New()
	sessions.IdleTimeout = time.Hour
	sessions.Store, err = kithscs.New(node, keyring, options...)
	check(err)

	// Each route answers with the text that the session had.
	route := func(path string, do func(ctx context.Context, argument string) error) {
		http.Handle(path, sessions.LoadAndSave(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			text := sessions.GetString(r.Context(), "text")
			if err := do(r.Context(), r.URL.RawQuery); err != nil {
				sessions.ErrorFunc(w, r, err)
				return
			}
			io.WriteString(w, text)
		})))
	}
	route("/get", func(context.Context, string) error { return nil })
	route("/put", func(ctx context.Context, text string) error {
		sessions.Put(ctx, "text", text)
		sessions.Put(ctx, "size", len(text))
		return nil
	})
	route("/slow", func(context.Context, string) error {
		time.Sleep(50 * time.Millisecond)
		return nil
	})
	route("/logout", func(ctx context.Context, _ string) error { return sessions.Destroy(ctx) })

	limited := limiter.Middleware(ratelimit.ByAddress(netip.MustParsePrefix("127.0.0.1/32")))
	http.Handle("/call", limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	check(http.ListenAndServe(os.Args[2], nil))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
