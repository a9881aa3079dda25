package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

const (
	// maxClientID bounds the ID of a client, in bytes.
	maxClientID = 256
	// maxSessionTTL bounds the TTL of a client's session. What the client held stays for as long
	// when it is gone.
	maxSessionTTL = time.Hour
)

// owner identifies a session. The cluster knows it as the session's client.
type owner struct {
	// name is the client's ID, or the address of the connection that is the client.
	name string
	// node is the agent that renews the session, "" if the client does. So each agent keeps a
	// session of its own for a client, and a late request to one agent cannot affect what the
	// client holds through another.
	node string
	// connection is the ID of the connection that is the client, "" for clients with an ID.
	connection string
}

// separator is not allowed in the value of a header, so no client ID contains it.
const separator = "\x1f"

func (o owner) encode() string {
	switch {
	case o.node == "":
		return o.name
	case o.connection == "":
		return o.name + separator + o.node
	}
	return o.name + separator + o.node + separator + o.connection
}

func decodeOwner(client string) (o owner) {
	o.name, client, _ = strings.Cut(client, separator)
	o.node, o.connection, _ = strings.Cut(client, separator)
	return o
}

// requester is the client that makes a request.
type requester struct {
	id      string // X-Client-Id
	session uint64 // X-Session
	addr    string
	conn    *conn // nil behind another server than Serve
}

func newRequester(r *http.Request) (req requester, err error) {
	req = requester{id: r.Header.Get(httpwire.ClientHeader), addr: r.RemoteAddr}
	if req.conn, _ = r.Context().Value(connKey{}).(*conn); req.conn != nil && req.conn.owner {
		req.addr = "local-" + req.conn.id[:8] // connections to a unix socket have no address
	}

	if text := r.Header.Get(httpwire.SessionHeader); text != "" {
		if req.session, err = strconv.ParseUint(text, 10, 64); err != nil || req.session == 0 || req.id == "" {
			return req, invalid("the header %s is %q: want the number of a session, and the header %s", httpwire.SessionHeader, text, httpwire.ClientHeader)
		}
	}
	return req, checkClientID(req.id)
}

func checkClientID(id string) error {
	if len(id) > maxClientID || !utf8.ValidString(id) || hasControl(id) {
		return invalid("a client's ID must be UTF-8 of at most %d bytes without control characters", maxClientID)
	}
	return nil
}

// owns reports whether what belongs to a session of a client is the requester's.
func (req requester) owns(session uint64, client string) bool {
	o := decodeOwner(client)
	switch {
	case req.session != 0:
		return session == req.session
	case client == "":
		return false
	case req.id != "":
		return o.connection == "" && o.name == req.id
	}
	return req.conn != nil && o.connection == req.conn.id
}

// sessions returns the IDs of the requester's sessions in m. Each agent may keep one for it.
func (req requester) sessions(m *state.Machine) (ids []uint64) {
	if req.session != 0 {
		return []uint64{req.session}
	}

	if s, ok := m.ClientSession(req.id); ok {
		ids = append(ids, s.ID)
	}
	for s := range m.ClientSessions(req.name() + separator) {
		if req.owns(s.ID, s.Client) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// name is the default name of the requester's slots.
func (req requester) name() string { return cmp.Or(req.id, req.addr) }

// useSession returns the session in which the requester takes a slot: the one that it renews
// itself, if there is one, else one that this agent keeps. The caller calls done after the request.
func (h *Handler) useSession(ctx context.Context, req requester) (s *session, done func(), err error) {
	if req.conn == nil {
		return nil, nil, notDone(httpwire.ErrNoSessions)
	}

	keeper := req.conn.keeper
	kept := owner{name: req.id, node: h.node.Status().Name}
	if req.id == "" {
		kept.name, kept.connection = req.addr, req.conn.id
		return keeper.use(kept, req.conn)
	}

	_, err = remote.FindSession(ctx, h.node.Sys(), req.id, req.session)
	switch {
	case err == nil:
		return keeper.use(owner{name: req.id}, req.conn)
	case req.session == 0 && errors.Is(err, kith.ErrSessionEnded):
		return keeper.use(kept, req.conn)
	}
	return nil, nil, err
}

// sessions serves /sessions.
func (h *Handler) sessions(w http.ResponseWriter, r *http.Request) error {
	ctx, err := parse(r, "timeout").context(r)
	if err != nil {
		return err
	}

	if err := h.node.Sys().Barrier(ctx); err != nil {
		return err
	}
	list := []SessionInfo{}
	err = h.node.Sys().View(func(m *state.Machine) {
		for s := range m.Sessions() {
			if o := decodeOwner(s.Client); s.Client != "" {
				list = append(list, SessionInfo{
					Session: s.ID,
					Client:  o.name,
					TTL:     Millis(time.Duration(s.TTL) * time.Millisecond),
					Node:    o.node,
				})
			}
		}
	})

	if err != nil {
		return err
	}
	return reply(w, list)
}

// session serves /sessions/{client}: the sessions that clients renew themselves.
func (h *Handler) session(w http.ResponseWriter, r *http.Request) error {
	if r.Method == http.MethodDelete {
		return h.endSession(w, r)
	}
	return h.renewSession(w, r)
}

// sessionRequest checks a request about the session of the client in its path. It is called after
// all parameters were read, and returns the context of [parameters.context].
func (h *Handler) sessionRequest(r *http.Request, p *parameters) (context.Context, requester, error) {
	ctx, err := p.context(r)
	if err != nil {
		return nil, requester{}, err
	}

	req, err := newRequester(r)
	id := keyOf(r)
	if err == nil {
		err = checkClientID(id)
	}
	if err == nil && req.id != "" && req.id != id {
		err = invalid("the header %s names another client, %q", httpwire.ClientHeader, req.id)
	}
	if err == nil && req.session != 0 { // it must not be one that an agent keeps
		_, err = remote.FindSession(ctx, h.node.Sys(), id, req.session)
	}
	return ctx, req, err
}

// renewSession serves POST /sessions/{client}.
func (h *Handler) renewSession(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "timeout", "ttl")
	ttl := cmp.Or(p.duration("ttl"), DefaultSessionTTL)
	ctx, req, err := h.sessionRequest(r, p)
	if err != nil {
		return err
	}

	if req.session != 0 {
		ttl = 0 // renew this session, or none
	}
	if ttl > maxSessionTTL {
		return invalid("ttl is %v, the limit is %v", ttl, maxSessionTTL)
	}

	info := SessionInfo{Client: keyOf(r)}
	err = req.conn.countSession(info.Client, func() (time.Duration, error) {
		s, err := remote.RenewSession(ctx, h.replica(r), info.Client, ttl)
		if err != nil {
			return 0, err
		}
		info.Session, info.TTL = s.ID, Millis(s.TTL)
		return s.TTL, nil
	})
	if err != nil {
		return err
	}

	renewal := client.Renewal{SessionInfo: info}
	for _, slot := range remote.Revocations(ctx, h.node.Sys(), info.Session) {
		renewal.Revoked = append(renewal.Revoked, newRevocation(slot))
	}

	setRevision(w, kv.Revision(info.Session))
	writeJSON(w, http.StatusOK, renewal)
	return nil
}

func newRevocation(slot remote.Revocation) client.Revocation {
	kind, name := httpwire.KindGroup, slot.Queue
	if slot.Kind == statepb.QueueName_LOCK {
		kind, name = httpwire.DescribeLock(slot.Queue)
	}
	return client.Revocation{Kind: kind, Name: name, Token: slot.Token}
}
