package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

// Every replica holds all notes in memory, so each user gets a small share.
const (
	maxNotes      = 50 // older ones are deleted
	maxNoteLength = 200
)

type note struct {
	Number int    `json:"number"` // lets a page ignore an event that its state has already
	Text   string `json:"text"`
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

func (a *app) addNote(w http.ResponseWriter, r *http.Request) {
	text, valid := formText(r, "text")
	if !valid {
		http.Error(w, "The note is empty or too long.", http.StatusBadRequest)
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	if err := a.appendNote(ctx, a.user(r), text); err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// formText returns a field in UTF-8, and reports whether its length is valid.
func formText(r *http.Request, field string) (text string, valid bool) {
	text = strings.ToValidUTF8(strings.TrimSpace(r.PostFormValue(field)), "\uFFFD")
	return text, text != "" && utf8.RuneCountInString(text) <= maxNoteLength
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

// appendNote stores a note and publishes its event in one transaction, so no crash can separate them.
// It tries again if another replica has changed the notes meanwhile.
func (a *app) appendNote(ctx context.Context, user, text string) error {
	// A user's requests take turns, or each success would make all others try again.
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
		added := note{Number: 1, Text: text}
		if len(notes) > 0 {
			added.Number = notes[len(notes)-1].Number + 1
		}
		notes = append(notes, added)

		value, err := a.notesCodec.Encode(notes[max(0, len(notes)-maxNotes):])
		if err != nil {
			return err
		}
		data, _ := json.Marshal(added) // cannot fail for this type

		key := notesKey(user)
		write := kv.Txn().If(kv.IfRevision(revision).Of(key)).Then(kv.OpSet(key, value))
		event := live.Event{Topics: []string{userTopic(user)}, Name: "note", Data: string(data)}
		if result, err := a.hub.Commit(ctx, write, event); err != nil || result.Succeeded {
			return err
		}
	}
}
