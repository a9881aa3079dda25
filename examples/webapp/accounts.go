package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/kith-go/kith/kv"
)

// passwordCost is the cost of new hashes. Tests lower it.
var passwordCost = bcrypt.DefaultCost

// account is what is stored of a user. A larger service keeps it in its database.
type account struct {
	PasswordHash []byte
}

// credentials returns the fields of a form. The limit, the account and the session must all get the
// same spelling of a name.
func credentials(r *http.Request) (name string, password []byte) {
	return strings.ToLower(strings.TrimSpace(r.PostFormValue("name"))), []byte(r.PostFormValue("password"))
}

func (a *app) signUp(w http.ResponseWriter, r *http.Request) {
	name, password := credentials(r)
	if name == "" || len(name) > 100 || len(password) < 8 || len(password) > 72 { // bcrypt's limit
		http.Error(w, "A name has up to 100 bytes, and a password 8 to 72.", http.StatusBadRequest)
		return
	}
	hash, err := bcrypt.GenerateFromPassword(password, passwordCost)
	if err != nil {
		a.unavailable(w, r, err)
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	_, err = a.accounts.Set(ctx, userID(name), account{PasswordHash: hash}, kv.IfAbsent())
	if _, taken := errors.AsType[*kv.ConflictError](err); taken {
		http.Error(w, "This name is taken.", http.StatusConflict)
		return
	}
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	a.beginSession(w, r, name)
}

func (a *app) signIn(w http.ResponseWriter, r *http.Request) {
	name, password := credentials(r)

	// Count before the check: otherwise any number of concurrent guesses would pass.
	attempt, err := a.attemptsByUser.Allow(r.Context(), name)
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	if !attempt.Allowed {
		w.Header().Set("Retry-After", fmt.Sprint(math.Ceil(attempt.RetryAfter.Seconds())))
		http.Error(w, "Too many attempts. Try again in a minute.", http.StatusTooManyRequests)
		return
	}

	matches, err := a.passwordMatches(r.Context(), name, password)
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	if !matches {
		http.Error(w, "Wrong name or password.", http.StatusUnauthorized)
		return
	}

	if err := a.attemptsByUser.Reset(r.Context(), name); err != nil {
		a.unavailable(w, r, err)
		return
	}
	a.beginSession(w, r, name)
}

// passwordMatches reports false for an unknown name, too, and takes as long for it.
func (a *app) passwordMatches(ctx context.Context, name string, password []byte) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	stored, err := a.accounts.Get(ctx, userID(name))
	if errors.Is(err, kv.ErrNotFound) {
		bcrypt.GenerateFromPassword(nil, passwordCost)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return bcrypt.CompareHashAndPassword(stored.Value.PasswordHash, password) == nil, nil
}

// beginSession stores a session. Visitors have none, so they cannot fill the cluster with them.
func (a *app) beginSession(w http.ResponseWriter, r *http.Request, name string) {
	// Someone else may know the token that the browser has brought.
	if err := a.sessions.RenewToken(r.Context()); err != nil {
		a.unavailable(w, r, err)
		return
	}
	a.sessions.Put(r.Context(), "user", name)
	w.WriteHeader(http.StatusNoContent)
}

func (a *app) signOut(w http.ResponseWriter, r *http.Request) {
	defer a.publish(r.Context(), a.user(r), nil) // the user's streams check their sessions

	if err := a.sessions.Destroy(r.Context()); err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// signOutEverywhere ends this session last, so that the user can try again after a failure.
func (a *app) signOutEverywhere(w http.ResponseWriter, r *http.Request) {
	name, own := a.user(r), a.sessions.Token(r.Context())

	err := a.sessions.Iterate(context.WithoutCancel(r.Context()), func(other context.Context) error {
		if a.sessions.GetString(other, "user") != name || a.sessions.Token(other) == own {
			return nil
		}
		return a.sessions.Destroy(other)
	})
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	a.signOut(w, r)
}
