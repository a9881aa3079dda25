// Package messaging starts the messenger of a node, and keeps its addresses of the peers up to date.
package messaging

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/net/fips"
	"github.com/kith-go/kith/internal/net/sockowner"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// ErrNoMessages means that this node carries no messages.
var ErrNoMessages = outcome.ErrNoMessages

// Messenger is a node's messenger. On a node that carries no messages it refuses all calls.
type Messenger struct {
	*transport.Messenger
	endpoint   string // in ZeroMQ's notation
	routes     []transport.Route
	configured []string // the clients in the settings
}

// Port configures the message port.
type Port struct {
	// Off leaves the port closed.
	Off bool
	// Engine creates the engine; nil means zmtp.New.
	Engine func(zmtp.Config) transport.Engine
	// Network, Resolve, Clients and SameUser are passed to the engine.
	Network  zmtp.Network
	Resolve  func(ctx context.Context, host string) ([]netip.Addr, error)
	Clients  []string
	SameUser bool
}

// WithMeter wraps c, so that the messenger and kith's engines can get m from it.
func WithMeter(c transport.Cluster, m *late.Meter) transport.Cluster { return meteredCluster{c, m} }

type meteredCluster struct {
	transport.Cluster
	meter *late.Meter
}

// Meter returns the meter. [late.Behind] looks for this method.
func (c meteredCluster) Meter() *late.Meter { return c.meter }

// Start opens the message port, unless port.Off is set.
func Start(cfg transport.Config, e *endpoint.Endpoint, port Port) (*Messenger, error) {
	m := &Messenger{endpoint: e.MessageEndpoint()}
	cfg.Name, cfg.Incarnation = e.Self.Name, uint64(e.ID)
	if port.Off {
		// An engine would refuse such a key. Without an engine, the key-value store and locks still
		// work, because Raft uses TLS.
		if err := fips.CheckKey(e.Key); err != nil {
			cfg.Log.Warn("gossip cannot reach other nodes", "error", err)
		}
		return m.disable(cfg, errors.New("Config.Messages.Off is set"))
	}

	var err error
	if m.configured, err = allowedClients(port.Clients); err != nil {
		return nil, err
	}

	if port.Engine == nil {
		port.Engine = func(c zmtp.Config) transport.Engine { return zmtp.New(c) }
	}
	cfg.Engine = port.Engine(zmtp.Config{
		Endpoint: m.endpoint,
		Key:      e.Key,
		Clients:  m.configured,
		Network:  port.Network,
		Resolve:  port.Resolve,
		SameUser: port.SameUser,
	})
	if checker, ok := cfg.Engine.(interface{ SameUser() bool }); port.SameUser && !(ok && checker.SameUser()) {
		return nil, fmt.Errorf("%w: the engine of Config.Messages.Engine does not ask it", sockowner.ErrUnknown)
	}

	m.Messenger, err = transport.New(cfg)
	switch {
	case err == nil:
		if bound, ok := cfg.Engine.(interface{ Endpoint() string }); ok && e.Self.Port == 0 {
			m.endpoint = bound.Endpoint()
		}
		cfg.Log.Info("listening for messages", "name", cfg.Name, "endpoint", m.endpoint)
		return m, nil
	case sockerr.InUse(err):
		return nil, fmt.Errorf("kith: %s cannot listen for messages: %w; %s; "+
			"a program that has its own sockets at the peer's port sets Config.Messages.Off", cfg.Name, retry.InUse(err), sockerr.InUseAdvice(e.Self.Port))
	}
	return nil, fmt.Errorf("kith: %s cannot carry messages: %w", cfg.Name, err)
}

// disable starts a messenger without an engine, whose handles and statistics work and whose calls fail.
func (m *Messenger) disable(cfg transport.Config, reason error) (*Messenger, error) {
	cfg.Log.Info("this node carries no messages", "reason", reason)
	m.endpoint = ""
	cfg.Disabled = fmt.Errorf("%w: %w", ErrNoMessages, reason)
	var err error
	m.Messenger, err = transport.New(cfg)
	return m, err
}

// Configured returns the names of the clients that this node's settings admit. The caller must not
// modify the result.
func (m *Messenger) Configured() []string { return m.configured }

// Port returns the port where messages arrive, or 0 if this node carries no messages.
func (m *Messenger) Port() uint16 {
	port, _ := strconv.ParseUint(m.endpoint[strings.LastIndexByte(m.endpoint, ':')+1:], 10, 16)
	return uint16(port)
}

// SetPeers updates the routes for messages from the list and from the running observers among members.
// It does not block, and must not be called concurrently.
func (m *Messenger) SetPeers(list *peers.Peers, members []membership.Member) {
	if next := routes(list, members); !slices.Equal(next, m.routes) {
		m.routes = next
		m.SetRoutes(next)
	}
}
