package main

import (
	"context"
	"errors"
	"net/http"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

// The board is one text that all users see, and that any of them can replace.
const (
	boardKey   = "board"
	boardTopic = "board"
)

func (a *app) setBoard(w http.ResponseWriter, r *http.Request) {
	text, valid := formText(r, "board")
	if !valid {
		refuseText(w, text)
		return
	}
	value, err := a.boardCodec.Encode(text)
	if err != nil {
		a.unavailable(w, r, err)
		return
	}

	// Events have the order of their writes, so all pages end with the text that is stored.
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	event := live.Event{Topics: []string{boardTopic}, Name: "board", Data: text}
	if _, err := a.hub.Commit(ctx, kv.Txn().Then(kv.OpSet(boardKey, value)), event); err != nil {
		a.unavailable(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// readBoard returns "" if the board is new, or was written with a former $WEBAPP_KEY.
func (a *app) readBoard(ctx context.Context) (string, error) {
	stored, err := kv.Typed(a.node.KV(), "", a.boardCodec).Get(ctx, boardKey)
	if errors.Is(err, kv.ErrNotFound) || errors.Is(err, kv.ErrUnknownEncryptionKey) {
		return "", nil
	}
	return stored.Value, err
}
