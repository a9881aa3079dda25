package httpapi

import (
	"net/http"
	"strconv"
)

// maxSharedSlotStreams bounds the streams of single slots with HTTP/2. They need no connection each,
// so only their memory limits them.
const maxSharedSlotStreams = 8192

// takeStream takes a place for an event stream. The caller calls release at the end, once.
//
// A holder follows each of its slots with a stream. These streams have their own limit, so that
// holders and watchers cannot crowd each other out.
func (h *Handler) takeStream(r *http.Request) (release func(), err error) {
	switch {
	case !isSlotStream(r):
		return h.streams.takeFor(r, "event streams")
	case r.ProtoMajor > 1:
		return h.sharedSlotStreams.takeFor(r, "streams of slots with HTTP/2")
	}
	return h.slotStreams.takeFor(r, "streams of slots")
}

// isSlotStream reports whether r asks for the events of one slot of a lock or a group.
func isSlotStream(r *http.Request) bool {
	if segment, _ := cutPath(r.URL.Path); segment != "locks" && segment != "groups" {
		return false
	}

	token, _ := strconv.ParseUint(r.URL.Query().Get("token"), 10, 64) // the route reports a malformed one
	return token != 0 && wantsEvents(r)
}
