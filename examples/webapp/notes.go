package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/kith-go/kith/kv"
)

// Every replica holds all notes in memory, so each user gets a small share.
const (
	maxNotes      = 50 // older ones are deleted
	maxNoteLength = 200
)

type note struct {
	Number int    `json:"number"` // lets a page merge events with a reload
	Text   string `json:"text"`
}

// notebook is the state that a page shows.
type notebook struct {
	User  string `json:"user"`
	Notes []note `json:"notes,omitempty"`
}

func (a *app) listNotes(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()

	stored, err := a.notes.Get(ctx, userID(a.user(r)))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		a.unavailable(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(notebook{User: a.user(r), Notes: stored.Value})
}

func (a *app) addNote(w http.ResponseWriter, r *http.Request) {
	text := strings.TrimSpace(r.PostFormValue("text"))
	if text == "" || utf8.RuneCountInString(text) > maxNoteLength {
		http.Error(w, "The note is empty or too long.", http.StatusBadRequest)
		return
	}

	// A hang-up must not come between the write and its event.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), timeout)
	defer cancel()

	notes, _, err := a.notes.Update(ctx, userID(a.user(r)), func(notes []note) ([]note, error) {
		added := note{Number: 1, Text: text}
		if len(notes) > 0 {
			added.Number = notes[len(notes)-1].Number + 1
		}
		notes = append(notes, added)
		return notes[max(0, len(notes)-maxNotes):], nil
	})
	if err != nil {
		a.publish(ctx, a.user(r), nil) // the note may be stored nevertheless
		a.unavailable(w, r, err)
		return
	}

	event, _ := json.Marshal(notes[len(notes)-1]) // cannot fail for this type
	a.publish(ctx, a.user(r), event)
	w.WriteHeader(http.StatusNoContent)
}
