package main

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/kith-go/kith/live"
)

// page is the data of the event "reload": all that a page shows.
type page struct {
	notebook
	Board string `json:"board"`
}

func userTopic(name string) string { return "user/" + name }

// streamEvents runs at each reconnect, and decides what the browser may read.
func (a *app) streamEvents(w http.ResponseWriter, r *http.Request) {
	stream := live.Stream{CheckBegan: time.Now()}
	name, err := a.peekUser(r)
	if err != nil {
		a.unavailable(w, r, err) // the page tries again
		return
	}

	if name != "" { // without topics, the page gets "denied"
		stream.Topics = []string{userTopic(name), boardTopic}
		stream.State = func(ctx context.Context) (string, error) { return a.state(ctx, name) }
	}
	a.hub.Serve(w, r, stream)
}

// peekUser returns the name of the user who is signed in, or "". Unlike LoadAndSave, it does not renew
// the session, so an open tab cannot defeat an IdleTimeout.
func (a *app) peekUser(r *http.Request) (string, error) {
	cookie, err := r.Cookie(a.sessions.Cookie.Name)
	if err != nil {
		return "", nil
	}
	ctx, err := a.sessions.Load(r.Context(), cookie.Value)
	if err != nil {
		return "", err
	}
	return a.sessions.GetString(ctx, "user"), nil
}

// state returns a user's page in JSON.
func (a *app) state(ctx context.Context, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	notes, _, err := a.readNotes(ctx, name)
	if err != nil {
		return "", err
	}
	board, err := a.readBoard(ctx)
	if err != nil {
		return "", err
	}
	data, err := json.Marshal(page{notebook{User: name, Notes: notes}, board})
	return string(data), err
}
