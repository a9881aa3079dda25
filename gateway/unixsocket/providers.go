package unixsocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/transport"
)

// socket is a unix socket at which a task is offered.
type socket struct {
	path     string
	file     fs.FileInfo // when a request was sent
	priority int
	gateway  bool // the socket belongs to a node, not to a provider
}

// socketsOf returns the sockets of a task at which a process listens. They are in the order of their file names, as the
// original coordinator tries them: "100-a" comes before "50-a".
func (g *gateway) socketsOf(task string) (found []socket) {
	if !isTask(task) {
		return nil
	}
	dir := filepath.Join(g.Dir, task)
	entries, _ := os.ReadDir(dir)
	if len(entries) == 0 {
		return nil
	}
	if _, err := safefile.Check(dir); err != nil {
		g.logOnce(dir, err)
		return nil
	}
	for _, e := range entries {
		if e.Type() != fs.ModeSocket {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if err := acomm.Check(path); err != nil {
			if errors.Is(err, fs.ErrPermission) {
				g.logOnce(path, err)
			}
			continue
		}
		priority, name := parseSocketName(e.Name())
		_, err := os.Lstat(filepath.Join(g.Dir, coordinatorDir, name))
		found = append(found, socket{path: path, priority: priority, gateway: err == nil})
	}
	return found
}

// parseSocketName splits "50-name.sock". Without a number the priority is 50, the default.
func parseSocketName(file string) (priority int, name string) {
	at := 1 + strings.IndexByte(file[1:], '-') // after the sign of the number
	priority, err := strconv.Atoi(file[:at])
	if err != nil {
		return 50, file
	}
	return priority, file[at+1:]
}

// providersOf returns the sockets of a task that belong to providers.
func (g *gateway) providersOf(task string) (found []socket) {
	for _, s := range g.socketsOf(task) {
		if !s.gateway {
			found = append(found, s)
		}
	}
	return found
}

// isProviderTask reports whether the node handles this subject for providers.
func (g *gateway) isProviderTask(subject string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, found := g.tasks[subject]
	return found
}

// updateTasks makes the node handle exactly the tasks that providers offer, with the priority of
// each task's first provider.
func (g *gateway) updateTasks() {
	offered := make(map[string]int)
	entries, err := os.ReadDir(g.Dir)
	if err != nil {
		g.logOnce(g.Dir, err)
	}
	g.providers = nil
	for _, e := range entries {
		if providers := g.providersOf(e.Name()); len(providers) > 0 {
			g.providers = append(g.providers, providers[0].path)
			offered[e.Name()] = providers[0].priority
		}
	}
	for task, priority := range g.copyTasks() {
		if now, ok := offered[task]; !ok || now != priority {
			g.withdraw(task)
		}
	}
	for task, priority := range offered {
		if g.isProviderTask(task) {
			continue
		}
		err := g.node.Handle(task, g.callProvider, transport.Priority(priority), transport.TimeLimit(acomm.DefaultTimeout))
		if err != nil { // the program handles it itself, for example
			g.logOnce(filepath.Join(g.Dir, task), err)
			continue
		}
		g.mu.Lock()
		g.tasks[task] = priority
		g.mu.Unlock()
	}
}

func (g *gateway) copyTasks() map[string]int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.tasks)
}

// withdraw makes the node no longer handle a task of providers.
func (g *gateway) withdraw(task string) {
	g.mu.Lock()
	_, found := g.tasks[task]
	delete(g.tasks, task)
	g.mu.Unlock()
	if found {
		g.node.Unhandle(task)
	}
}

// withdrawAll removes all functions and sockets.
func (g *gateway) withdrawAll() {
	for task := range g.copyTasks() {
		g.withdraw(task)
	}
	for path := range g.sockets {
		g.closeSocket(path)
	}
}

// callProvider handles the tasks of providers. It asks the next provider only if the previous
// provider has not accepted the request. If none has, it returns ErrNoHandler, and the caller tries
// the next node.
func (g *gateway) callProvider(ctx context.Context, r transport.Message) (transport.Message, error) {
	id := acomm.NewID()
	responses := make(chan acomm.Response, 1)
	if err := g.responses.Track(id, 2*acomm.DefaultTimeout, func(r acomm.Response) { responses <- r }); err != nil { // ctx ends before this timeout
		return transport.Message{}, fmt.Errorf("%w: %w", transport.ErrNoHandler, err)
	}
	defer g.responses.Forget(id)
	request := acomm.Request{ID: id, Task: r.Subject, ResponseHook: g.responses.URL(), Args: toJSON(r.Body)}
	accepted, err := g.send(ctx, g.providersOf(r.Subject), request)
	switch {
	case err == nil:
		return g.await(ctx, accepted, responses)
	case errors.Is(err, acomm.ErrNoAck):
		return transport.Message{}, outcome.AsUnknown(err)
	}
	return transport.Message{}, fmt.Errorf("%w: %w", transport.ErrNoHandler, err)
}

// send tries the sockets in order until one accepts the request, and returns that socket.
func (g *gateway) send(ctx context.Context, sockets []socket, request acomm.Request) (accepted socket, err error) {
	err = errNoProviders
	for _, s := range sockets {
		s.file, _ = os.Lstat(s.path)
		err = acomm.Send(ctx, acomm.UnixURL(s.path), request)
		if err == nil {
			return s, nil
		}
		if errors.Is(err, acomm.ErrNoAck) { // the provider may have accepted the request
			break
		}
	}
	return socket{}, err
}

// await waits for the response of the provider at a socket. It fails when the provider was killed.
func (g *gateway) await(ctx context.Context, s socket, responses <-chan acomm.Response) (transport.Message, error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ended := 0; ; {
		select {
		case r := <-responses:
			return reply(ctx, r)
		case <-ctx.Done():
			return transport.Message{}, outcome.AsUnknown(context.Cause(ctx))
		case <-tick.C:
			if acomm.Stale(s.path) || s.isReplaced() {
				ended++ // the provider's response may be on the way
			}
			if ended == 2 {
				return transport.Message{}, outcome.AsUnknown(errors.New("the provider has ended, or was replaced, without a response"))
			}
		}
	}
}

// isReplaced reports whether there is another socket at the path now.
func (s socket) isReplaced() bool {
	now, err := os.Lstat(s.path)
	return err == nil && !(os.SameFile(s.file, now) && now.ModTime().Equal(s.file.ModTime())) // inodes are used again
}

// reply translates the response of a provider. A stream becomes the body, unless there is a result.
func reply(ctx context.Context, r acomm.Response) (transport.Message, error) {
	switch {
	case r.Error != "":
		return transport.Message{}, errors.New(r.Error)
	case r.StreamURL == nil:
		return transport.Message{Body: r.Result}, nil
	}
	stream, err := acomm.OpenStream(ctx, r.StreamURL)
	if err != nil {
		return transport.Message{}, fmt.Errorf("opening the provider's stream: %w", err)
	}
	defer stream.Close()
	if len(r.Result) > 0 && string(r.Result) != "null" {
		return transport.Message{Body: r.Result}, nil
	}
	body, err := io.ReadAll(io.LimitReader(stream, acomm.MaxFrame+1))
	if err == nil && len(body) > acomm.MaxFrame {
		err = transport.ErrTooLarge
	}
	if err != nil {
		return transport.Message{}, fmt.Errorf("reading the provider's stream: %w", err)
	}
	return transport.Message{Header: transport.Header{transport.ContentType: streamType}, Body: body}, nil
}
