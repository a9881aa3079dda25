// Package host gives a node access to the machine that it runs on: files, clocks, IP addresses and the
// message engine. The machine is the operating system or, in tests, a simulation behind Config.Network.
package host

import (
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/boottime"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// Host is a real or simulated machine.
type Host struct {
	FS disk.FS
	// Clock measures leases. It must count while the machine is suspended.
	Clock func() time.Duration
	// Now is the wall clock, for timestamps only.
	Now func() time.Time
	// Addresses are this machine's IP addresses, empty if the system does not report them.
	Addresses []netip.Addr
	// Engine creates the engine that carries messages between nodes.
	Engine func(zmtp.Config) (transport.Engine, error)
	// Simulated means that FS is a small disk in memory.
	Simulated bool
	// Pristine means that no cluster has ever existed on the network, so that a node need not listen for one.
	Pristine bool
	// SnapshotBytes is the size of the log that triggers a snapshot; 0 means the default of package consensus.
	SnapshotBytes int64
}

// ErrNoEngine is returned by [Host.Engine] if a simulated network has no message engine.
var ErrNoEngine = errors.New("Config.Network has no message engine")

// Of returns the machine that belongs to network: the operating system for [link.System]. Other networks
// may implement methods that replace parts of it, as those of package kithtest do.
func Of(network link.Network) Host {
	if network == link.Network(link.System{}) {
		return Host{FS: disk.System{}, Clock: boottime.Clock(), Now: time.Now, Addresses: systemAddresses(), Engine: newEngine}
	}
	start := time.Now()
	h := Host{
		FS: disk.System{}, Clock: func() time.Duration { return time.Since(start) }, Now: time.Now,
		Engine: func(zmtp.Config) (transport.Engine, error) { return nil, ErrNoEngine },
	}
	if n, ok := network.(interface{ Files() disk.FS }); ok {
		h.FS, h.Simulated = n.Files(), true
	}
	if n, ok := network.(interface{ SnapshotBytes() int64 }); ok {
		h.SnapshotBytes = n.SnapshotBytes()
	}
	if n, ok := network.(interface{ Pristine() bool }); ok {
		h.Pristine = n.Pristine()
	}
	if n, ok := network.(interface{ Clock() func() time.Duration }); ok {
		h.Clock = n.Clock()
	}
	if n, ok := network.(interface{ Now() time.Time }); ok {
		h.Now = n.Now
	}
	if n, ok := network.(interface{ Addr() netip.Addr }); ok {
		h.Addresses = []netip.Addr{n.Addr()}
	} else {
		h.Addresses = systemAddresses()
	}
	if n, ok := network.(interface {
		Engine(endpoint string) transport.Engine
	}); ok {
		h.Engine = func(cfg zmtp.Config) (transport.Engine, error) { return n.Engine(cfg.Endpoint), nil }
	}
	return h
}

func newEngine(cfg zmtp.Config) (transport.Engine, error) { return zmtp.New(cfg), nil }

func systemAddresses() (addresses []netip.Addr) {
	interfaces, _ := net.InterfaceAddrs()
	for _, a := range interfaces {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			addresses = append(addresses, prefix.Addr().Unmap())
		}
	}
	return addresses
}
