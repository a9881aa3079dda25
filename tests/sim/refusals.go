package sim

import (
	"context"
	"net"
	"os"
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
)

// TrustRefusals configures a node to treat a refused connection as a crash.
func TrustRefusals(cfg *kith.Config) { cfg.RefusalMeansCrash = true }

// RefusingNetwork is a network that can pretend that an address refuses connections, as a firewall
// does. It is safe for concurrent use. [RefusingNetworks] creates it.
type RefusingNetwork struct {
	kith.Network

	mu          sync.Mutex       // guards the fields below
	refusals    map[string]error // by address
	connections map[string][]net.Conn
}

// Dial fails while the address is refused, and otherwise uses the wrapped network.
func (f *RefusingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	f.mu.Lock()
	err := f.refusals[address]
	f.mu.Unlock()
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", err)}
	}
	conn, err := f.Network.Dial(ctx, address)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.connections[address] = append(f.connections[address], conn)
	}
	return conn, err
}

// Refuse closes the connections to an address and makes new ones fail with err.
func (f *RefusingNetwork) Refuse(address string, err error) {
	f.mu.Lock()
	f.refusals[address] = err
	opened := f.connections[address]
	f.connections[address] = nil
	f.mu.Unlock()
	for _, conn := range opened {
		conn.Close()
	}
}

// Accept ends what Refuse began.
func (f *RefusingNetwork) Accept(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.refusals, address)
}

// RefusingNetworks returns options whose nodes have RefusingNetworks, and a function that returns those by node name.
func RefusingNetworks(configure func(cfg *kith.Config)) (kithtest.Options, func(name string) *RefusingNetwork) {
	var mu sync.Mutex // guards networks
	networks := make(map[string]*RefusingNetwork)
	opts := kithtest.Options{Conditions: LAN, Configure: func(name string, cfg *kith.Config) {
		mu.Lock()
		defer mu.Unlock()
		networks[name] = &RefusingNetwork{
			Network:  cfg.Network,
			refusals: make(map[string]error), connections: make(map[string][]net.Conn),
		}
		cfg.Network = networks[name]
		configure(cfg)
	}}
	return opts, func(name string) *RefusingNetwork {
		mu.Lock()
		defer mu.Unlock()
		return networks[name]
	}
}
