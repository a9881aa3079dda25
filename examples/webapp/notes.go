package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

// Every replica holds all notes in memory, so each user gets a small share.
const (
	defaultMaxNotes = 50
	maxNoteLength   = 200
	maxIDLength     = 64
)

type note struct {
	Number int    `json:"number"` // lets a page ignore an event that it has already applied
	Text   string `json:"text"`
	ID     string `json:"id,omitempty"` // from the page, which may send a note again
}

// notebook is all that belongs to one user.
type notebook struct {
	User  string `json:"user"`
	Notes []note `json:"notes,omitempty"`
}

func notesKey(user string) string { return "notes/" + userID(user) }

func (a *app) listNotes(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()

	notes, _, err := a.readNotes(ctx, a.user(r))
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(notebook{User: a.user(r), Notes: notes})
}

var errFull = errors.New("the notebook is full")

func (a *app) addNote(w http.ResponseWriter, r *http.Request) {
	text, valid := formText(r, "text")
	id := r.PostFormValue("id")
	if !valid {
		refuseText(w, text)
		return
	}
	if len(id) > maxIDLength || !utf8.ValidString(id) {
		http.Error(w, "The note's ID is invalid.", http.StatusBadRequest)
		return
	}

	err := a.changeNotes(r.Context(), a.user(r), func(notes []note) (*change, error) {
		if id != "" && slices.ContainsFunc(notes, func(n note) bool { return n.ID == id }) {
			return nil, nil
		}
		if len(notes) >= a.maxNotes {
			return nil, errFull
		}

		added := note{Number: 1, Text: text, ID: id}
		if len(notes) > 0 {
			added.Number = notes[len(notes)-1].Number + 1
		}
		return &change{append(notes, added), "note", added}, nil
	})

	switch {
	case errors.Is(err, errFull):
		http.Error(w, fmt.Sprintf("You can keep %d notes. Delete one to add this one.", a.maxNotes), http.StatusConflict)
	case err != nil:
		a.unavailable(w, r, err)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

// deleteNote also compares the ID, because a new note can have the number of a deleted one.
func (a *app) deleteNote(w http.ResponseWriter, r *http.Request) {
	number, err := strconv.Atoi(r.PostFormValue("number"))
	if err != nil {
		http.Error(w, "The note's number is missing.", http.StatusBadRequest)
		return
	}

	err = a.changeNotes(r.Context(), a.user(r), func(notes []note) (*change, error) {
		i := slices.IndexFunc(notes, func(n note) bool { return n.Number == number && n.ID == r.PostFormValue("id") })
		if i < 0 {
			return nil, nil
		}
		return &change{slices.Delete(notes, i, i+1), "deleted", note{Number: number}}, nil
	})
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// formText returns a form field as text that is safe in an event, and reports whether its length is
// valid.
func formText(r *http.Request, field string) (text string, valid bool) {
	text = strings.ToValidUTF8(strings.TrimSpace(r.PostFormValue(field)), "\uFFFD")
	text = strings.ReplaceAll(text, "\x00", "\uFFFD")
	return text, text != "" && utf8.RuneCountInString(text) <= maxNoteLength
}

// refuseText answers a request whose text has an invalid length.
func refuseText(w http.ResponseWriter, text string) {
	message := fmt.Sprintf("The text has %d characters. It must have 1 to %d.", utf8.RuneCountInString(text), maxNoteLength)
	http.Error(w, message, http.StatusBadRequest)
}

// readNotes returns a user's notes and the revision of their key, which is 0 for a new user.
func (a *app) readNotes(ctx context.Context, user string) ([]note, kv.Revision, error) {
	entry, err := a.node.KV().Get(ctx, notesKey(user))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	notes, err := a.notesCodec.Decode(entry.Value)
	return notes, entry.Revision, err
}

// change is a user's notes after an edit, and the event that tells the pages.
type change struct {
	notes []note
	event string
	about note
}

// changeNotes stores the result of edit and publishes its event in one transaction, so no crash can
// separate them. It calls edit again if another replica has changed the notes meanwhile. If edit
// returns nil, there is nothing to do.
func (a *app) changeNotes(ctx context.Context, user string, edit func([]note) (*change, error)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// A user's requests take turns. Otherwise each successful write would force all concurrent
	// requests to retry.
	turn := a.noteTurns[sha256.Sum256([]byte(user))[0]]
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return ctx.Err()
	}

	for {
		notes, revision, err := a.readNotes(ctx, user)
		if err != nil {
			return err
		}
		c, err := edit(notes)
		if c == nil {
			return err
		}

		value, err := a.notesCodec.Encode(c.notes)
		if err != nil {
			return err
		}
		data, _ := json.Marshal(c.about) // cannot fail for this type

		key := notesKey(user)
		write := kv.Txn().If(kv.IfRevision(revision).Of(key)).Then(kv.OpSet(key, value))
		event := live.Event{Topics: []string{userTopic(user)}, Name: c.event, Data: string(data)}
		if result, err := a.hub.Commit(ctx, write, event); err != nil || result.Succeeded {
			return err
		}
	}
}
