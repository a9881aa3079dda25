package unixsocket

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/transport"
)

// streamType is the content type of bodies that are streams for programs at unix sockets.
const streamType = "application/octet-stream"

// updateSockets makes sockets for the functions that the node handles now.
func (g *gateway) updateSockets() {
	wanted := make(map[string]bool)
	for _, s := range g.node.MessageStats().Subjects {
		if s.Stream || !isTask(s.Subject) || g.isProviderTask(s.Subject) {
			continue
		}
		path := filepath.Join(g.Dir, s.Subject, fmt.Sprintf("%d-%s.sock", s.Priority, g.Name))
		wanted[path] = true
		if g.sockets[path] != nil {
			continue
		}
		server, err := g.audience.Serve(path, g.acceptFor(s.Subject))
		if err != nil {
			g.logOnce(path, err)
			continue
		}
		g.sockets[path] = server
	}
	for path := range g.sockets {
		if !wanted[path] {
			g.closeSocket(path)
		}
	}
}

func (g *gateway) closeSocket(path string) {
	server := g.sockets[path]
	delete(g.sockets, path)
	g.running.Go(server.Close)
}

// isTask reports whether a subject can be the name of a directory of sockets.
func isTask(subject string) bool {
	switch subject {
	case "", coordinatorDir, responseDir, streamDir:
		return false
	}
	return filepath.Base(subject) == subject && !strings.HasPrefix(subject, ".") && !strings.HasPrefix(subject, "kith.")
}

// acceptFor accepts requests at the socket of a function. A request goes to another node only if
// this node has certainly not run it, because callers choose a node by its socket.
func (g *gateway) acceptFor(subject string) acomm.Accept {
	return func(payload []byte) (acomm.Response, func()) {
		r, err := acomm.DecodeRequest(payload)
		if err != nil {
			return acomm.Response{ID: r.ID, Error: err.Error()}, nil
		}
		return acomm.Response{ID: r.ID}, func() {
			ctx, cancel := context.WithTimeout(g.calls, g.TimeLimit)
			defer cancel()
			reply, err := g.node.Request(ctx, g.node.Name(), subject, r.Args)
			if outcome.Of(err) == outcome.NotDone && ctx.Err() == nil { // this node has just removed it, or is overloaded
				reply, err = g.node.Call(ctx, subject, r.Args)
			}
			g.respond(r.ResponseHook, g.response(r.ID, reply, err))
		}
	}
}

// response translates the reply of a function.
func (g *gateway) response(id string, reply transport.Message, err error) acomm.Response {
	r := acomm.Response{ID: id}
	if err == nil && (reply.Header[transport.ContentType] == streamType || !utf8.Valid(reply.Body)) {
		r.StreamURL, err = g.responses.Offer(filepath.Join(g.Dir, streamDir), io.NopCloser(bytes.NewReader(reply.Body)))
	} else if err == nil {
		r.Result = toJSON(reply.Body)
	}
	if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
		r.Error = cmp.Or(remote.Text, "error")
	} else if err != nil {
		r.Error = err.Error()
	}
	return r
}

// respond sends a response to a hook. Clients outside of this machine get streams over HTTP.
func (g *gateway) respond(hook *url.URL, r acomm.Response) {
	if g.streams != nil && hook.Scheme != "unix" && r.StreamURL != nil && r.StreamURL.Scheme == "unix" {
		r.StreamURL = acomm.HTTPStreamURL(g.streams, r.StreamURL)
	}
	if err := acomm.Send(g.calls, hook, r); err != nil {
		g.Logger.Warn("the response was not accepted", "request", r.ID, "hook", redact.URL(hook.String()), "error", err)
	}
}

// toJSON returns a body as JSON: null if it is empty, and a string if it is not JSON.
func toJSON(body []byte) json.RawMessage {
	switch {
	case len(body) == 0:
		return nil
	case json.Valid(body):
		return body
	}
	text, _ := json.Marshal(string(body)) // never fails
	return text
}
