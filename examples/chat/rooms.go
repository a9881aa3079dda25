package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

const keptMessages = 50

type message struct{ Room, User, Text string }

// history is the state of a shard: the latest messages of each of its rooms.
type history map[string][]message

func (h *history) apply(m message) struct{} {
	all := append((*h)[m.Room], m)
	(*h)[m.Room] = all[max(len(all)-keptMessages, 0):]
	return struct{}{}
}

// rooms are the rooms of one shard. All their requests run here, so a channel can wake the listeners.
type rooms struct {
	node    *kith.Node
	shard   *shard.Shard
	owned   context.Context // of the shard
	machine *shard.Machine[history, message, struct{}]

	listeners sync.Map // chan struct{} to the name of its room
}

// openRooms loads a shard, and returns its router.
func openRooms(ctx context.Context, node *kith.Node, s *shard.Shard) (http.Handler, error) {
	machine, err := shard.OpenMachine(ctx, s, (*history).apply)
	if err != nil {
		return nil, err
	}

	rs := &rooms{node: node, shard: s, owned: ctx, machine: machine}
	router := http.NewServeMux()
	router.HandleFunc("POST /rooms/{room}/messages", rs.post)
	router.HandleFunc("GET /rooms/{room}/events", rs.listen)
	return http.MaxBytesHandler(router, 4<<10), nil
}

// post adds a message. It has an ID, so that the page can send it again after any failure.
func (rs *rooms) post(w http.ResponseWriter, r *http.Request) {
	m := message{Room: r.PathValue("room"), User: r.PostFormValue("user"), Text: r.PostFormValue("text")}
	id := r.PostFormValue("id")
	if m.User == "" || m.Text == "" || id == "" {
		http.Error(w, "a message needs user, text and id, in at most 4 KiB", http.StatusBadRequest)
		return
	}

	// With the shard's context, the listeners learn of the message even if its sender hangs up.
	if _, err := rs.machine.Do(rs.owned, m, shard.RequestID(id)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
	rs.wake(m.Room)
}

// listen sends the room after each change, until the client hangs up or the shard moves.
func (rs *rooms) listen(w http.ResponseWriter, r *http.Request) {
	ctx, room := r.Context(), r.PathValue("room")
	changed := make(chan struct{}, 1)
	rs.listeners.Store(changed, room)
	defer rs.listeners.Delete(changed)

	leave, err := rs.enter(room, r.FormValue("user"))
	defer leave()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	for ctx.Err() == nil {
		users, err := rs.present(ctx, room)
		if err != nil {
			return
		}
		var messages []message
		rs.machine.Read(func(h *history) { messages = slices.Clone((*h)[room]) })

		event, _ := json.Marshal(map[string]any{"owner": rs.node.Name(), "present": users, "messages": messages})
		fmt.Fprintf(w, "data: %s\n\n", event)
		http.NewResponseController(w).Flush()

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (rs *rooms) wake(room string) {
	for changed, name := range rs.listeners.Range {
		if name == room {
			select {
			case changed.(chan struct{}) <- struct{}{}:
			default:
			}
		}
	}
}
