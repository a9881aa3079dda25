package provider

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"

	"github.com/kith-go/kith/internal/base/redact"
	wire "github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/provider/acomm"
)

// Server offers tasks at unix sockets. It must be created with NewServer. It is safe for concurrent
// use, and copies of a Server refer to the same server.
type Server struct {
	config  *Config
	tracker *acomm.Tracker
	tasks   *tasks
}

type tasks struct {
	mu       sync.Mutex
	handlers map[string]TaskHandler
	sockets  []*wire.Server // while the server runs
}

// NewServer returns a server with a loaded configuration. It fails if [Config.Validate] does.
func NewServer(config *Config) (*Server, error) {
	if config == nil || config.viper == nil {
		return nil, errors.New("missing config: create it with NewConfig")
	}
	if err := config.Validate(); err != nil {
		return nil, err
	}

	responses := filepath.Join(config.SocketDir(), "response", config.ServiceName()+".sock")
	tracker, err := acomm.NewTracker(responses, nil, config.RequestTimeout())
	if err != nil {
		return nil, err
	}
	return &Server{config, tracker, &tasks{handlers: make(map[string]TaskHandler)}}, nil
}

// Tracker returns the tracker for requests of handlers and for streams. It runs while the server does.
func (s *Server) Tracker() *acomm.Tracker { return s.tracker }

// RegisterTask registers the handler of a task, and replaces any earlier handler. It takes effect
// with the next Start.
func (s *Server) RegisterTask(taskName string, handler TaskHandler) {
	s.tasks.mu.Lock()
	defer s.tasks.mu.Unlock()
	s.tasks.handlers[taskName] = handler
}

// RegisteredTasks returns the names of the tasks, sorted.
func (s *Server) RegisteredTasks() []string {
	s.tasks.mu.Lock()
	defer s.tasks.mu.Unlock()
	return slices.Sorted(maps.Keys(s.tasks.handlers))
}

// TaskSocketPath returns the path of a task's socket, <socket_dir>/<task>/<priority>-<service_name>.sock.
func (s *Server) TaskSocketPath(taskName string) string {
	return filepath.Join(s.config.SocketDir(), taskName, fmt.Sprintf("%d-%s.sock", s.config.TaskPriority(taskName), s.config.ServiceName()))
}

// Start creates the sockets of all tasks and of the tracker, and returns. Start replaces any sockets
// that remain from a killed run of this provider. After an error, no socket remains.
func (s *Server) Start() error {
	if err := s.tracker.Start(); err != nil {
		return err
	}
	for _, name := range s.RegisteredTasks() {
		s.tasks.mu.Lock()
		handler := s.tasks.handlers[name]
		s.tasks.mu.Unlock()
		socket, err := s.serve(name, handler)
		if err != nil {
			s.Stop()
			return fmt.Errorf("provider: task %q: %w", name, err)
		}
		s.tasks.mu.Lock()
		s.tasks.sockets = append(s.tasks.sockets, socket)
		s.tasks.mu.Unlock()
	}
	return nil
}

// serve creates the socket of a task.
func (s *Server) serve(name string, handler TaskHandler) (*wire.Server, error) {
	switch {
	case name == "":
		return nil, errors.New("missing name")
	case handler == nil:
		return nil, errors.New("missing handler")
	}

	// Validate cannot list the settings that viper takes from the environment.
	if err := s.config.validateTask(name); err != nil {
		return nil, err
	}
	return wire.ByUmask.Serve(s.TaskSocketPath(name), accept(handler))
}

// Stop removes the sockets, and blocks until all tasks in progress have sent their responses and the tracker has
// stopped. A stream without a client is closed after a second; see [acomm.Tracker.Stop].
func (s *Server) Stop() {
	s.tasks.mu.Lock()
	sockets := s.tasks.sockets
	s.tasks.sockets = nil
	s.tasks.mu.Unlock()
	var closing sync.WaitGroup
	for _, socket := range sockets {
		closing.Go(socket.Close)
	}
	closing.Wait()
	s.tracker.Stop()
}

// StopOnSignal blocks until the process receives one of the signals, by default SIGINT or SIGTERM, and then stops the
// server. A second signal has its usual effect, which is to end the process.
func (s *Server) StopOnSignal(signals ...os.Signal) {
	if len(signals) == 0 {
		signals = []os.Signal{os.Interrupt, syscall.SIGTERM}
	}
	received := make(chan os.Signal, 1)
	signal.Notify(received, signals...)
	<-received
	signal.Stop(received)
	s.Stop()
}

// accept returns the function that handles the requests at a task's socket.
func accept(handler TaskHandler) wire.Accept {
	return func(payload []byte) (wire.Response, func()) {
		m, err := wire.DecodeRequest(payload)
		if err != nil {
			return wire.Response{ID: m.ID, Error: err.Error()}, nil
		}
		req := &acomm.Request{ID: m.ID, Task: m.Task, ResponseHook: m.ResponseHook}
		if len(m.Args) > 0 && string(m.Args) != "null" {
			req.Args = &m.Args
		}
		return wire.Response{ID: m.ID}, func() { run(handler, req) }
	}
}

// run runs a task and sends its response.
func run(handler TaskHandler, req *acomm.Request) {
	result, stream, err := call(handler, req)
	if err != nil {
		result, stream = nil, nil
	}
	resp, err := acomm.NewResponse(req, result, stream, err)
	if err != nil { // the result cannot be encoded
		resp = &acomm.Response{ID: req.ID, Error: err}
	}
	if err := req.Respond(resp); err != nil {
		slog.Warn("the response was not accepted", "task", req.Task, "request", req.ID, "hook", redact.URL(req.ResponseHook.String()), "error", err)
	}
}

// call calls a handler and turns a panic into an error.
func call(handler TaskHandler, req *acomm.Request) (result interface{}, stream *url.URL, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			slog.Error("a task has panicked", "task", req.Task, "panic", reason, "stack", string(debug.Stack()))
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	return handler(req)
}
