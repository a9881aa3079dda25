package main

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

// passwordCost is the cost of new hashes. Tests lower it.
var passwordCost = bcrypt.DefaultCost

// account is what is stored of a user. A larger service keeps it in its database.
type account struct {
	PasswordHash []byte
}

// credentials returns the fields of a form. The rate limit, the account and the session must all
// get the same spelling of a name.
func credentials(r *http.Request) (name string, password []byte) {
	return strings.ToLower(strings.TrimSpace(r.PostFormValue("name"))), []byte(r.PostFormValue("password"))
}

// signUp is open to all, and an account takes quota for ever. The limit for each address only slows
// a script down, so a public site needs its own limit here, such as an invitation.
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
	if !a.allow(w, r, a.attemptsByUser, name) {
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

	// Count after the check: otherwise anyone could use up this limit.
	if !a.allow(w, r, a.signInsByUser, name) {
		return
	}
	if err := a.attemptsByUser.Reset(r.Context(), name); err != nil {
		a.unavailable(w, r, err)
		return
	}
	a.beginSession(w, r, name)
}

// allow counts a call of a user. If it reports false, it has answered the request.
func (a *app) allow(w http.ResponseWriter, r *http.Request, limiter *ratelimit.Limiter, name string) bool {
	result, err := limiter.Allow(r.Context(), name)
	if err != nil {
		a.unavailable(w, r, err)
		return false
	}
	if !result.Allowed {
		result.SetRetryAfter(w)
		http.Error(w, "Too many attempts.", http.StatusTooManyRequests)
	}
	return result.Allowed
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

// beginSession stores a session. Visitors who have not signed in get no session, so they cannot
// fill the cluster with sessions.
func (a *app) beginSession(w http.ResponseWriter, r *http.Request, name string) {
	// Someone else may know the browser's token, and its other tabs may show another user.
	if err := a.endSession(r); err != nil {
		a.unavailable(w, r, err)
		return
	}
	a.sessions.Put(r.Context(), "user", name)
	w.WriteHeader(http.StatusNoContent)
}

// endSession ends the request's session and its user's streams. The pages connect again, and pages
// that still have a session miss nothing.
func (a *app) endSession(r *http.Request) error {
	name := a.user(r)
	err := a.sessions.Destroy(r.Context())
	if name == "" {
		return err // Disconnect is a write, which visitors must not cause
	}

	// Neither a hang-up nor an error may keep the streams open: the session may have ended.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), timeout)
	defer cancel()
	return errors.Join(err, a.hub.Disconnect(ctx, userTopic(name)))
}

func (a *app) signOut(w http.ResponseWriter, r *http.Request) {
	if err := a.endSession(r); err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (a *app) signOutEverywhere(w http.ResponseWriter, r *http.Request) {
	name := a.user(r)
	err := a.sessions.Iterate(context.WithoutCancel(r.Context()), func(other context.Context) error {
		if a.sessions.GetString(other, "user") != name {
			return nil
		}
		return a.sessions.Destroy(other)
	})

	// Iterate fails while any session is encrypted with a former key. This session must end
	// nevertheless.
	if err := errors.Join(err, a.endSession(r)); err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
