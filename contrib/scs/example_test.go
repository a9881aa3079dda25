package kithscs_test

import (
	"context"
	"fmt"
	"log"
	"net/http"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kv"
)

var (
	node   *kith.Node
	secret []byte // 32 random bytes, the same on all replicas

	// authenticate stands for the program's check of a password.
	authenticate func(*http.Request) (user string, ok bool)
)

func Example() {
	keyring, err := kv.NewKeyring(secret)
	if err != nil {
		log.Fatal(err)
	}
	sessions := scs.New()
	sessions.Store, err = kithscs.New(node, keyring)
	if err != nil {
		log.Fatal(err)
	}
	sessions.ErrorFunc = func(w http.ResponseWriter, _ *http.Request, err error) {
		log.Print(err)
		http.Error(w, "try again", http.StatusServiceUnavailable)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /login", func(w http.ResponseWriter, r *http.Request) {
		user, ok := authenticate(r)
		if !ok { // nothing is stored before the sign-in
			http.Error(w, "wrong name or password", http.StatusUnauthorized)
			return
		}
		if err := sessions.RenewToken(r.Context()); err != nil {
			http.Error(w, "try again", http.StatusServiceUnavailable)
			return
		}
		sessions.Put(r.Context(), "user", user)
	})
	mux.HandleFunc("GET /me", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, sessions.GetString(r.Context(), "user"))
	})
	mux.HandleFunc("POST /logout", func(w http.ResponseWriter, r *http.Request) {
		if err := sessions.Destroy(r.Context()); err != nil {
			http.Error(w, "try again", http.StatusServiceUnavailable)
		}
	})

	log.Fatal(http.ListenAndServe(":8080", sessions.LoadAndSave(mux)))
}

func Example_signOutEverywhere() {
	var sessions *scs.SessionManager // with a kithscs.Store

	err := sessions.Iterate(context.Background(), func(ctx context.Context) error {
		if sessions.GetString(ctx, "user") != "alice" {
			return nil
		}
		return sessions.Destroy(ctx)
	})
	if err != nil {
		log.Fatal(err)
	}
}
