// Package host gives a node access to the machine that it runs on: files, clocks, IP addresses and
// the message engine. The machine is the operating system or, in tests, Config.Simulation.
package host

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/boottime"
	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/net/link"
)

// Host is a real or simulated machine.
type Host struct {
	// Name is the host name up to its first dot, "" if the system does not report it.
	Name string
	FS   disk.FS
	// Clock measures leases. It must count while the machine is suspended.
	Clock func() time.Duration
	// Now is the wall clock, for timestamps only.
	Now func() time.Time
	// Addresses are this machine's IP addresses at the start, empty if the system does not report them.
	Addresses []netip.Addr
	// AddressesErr is why the system does not report them, with the remedy. It is nil if it does.
	AddressesErr error
	// SyncClient fetches the peers list from a server; nil means the default of package peers.
	SyncClient *http.Client
	// Simulated means that FS is a small disk in memory.
	Simulated bool
	// AwaitProcessor blocks for as long as a goroutine of a simulated machine waits for a processor,
	// or until its context ends. It is nil on a real machine.
	AwaitProcessor func(context.Context)
	// Killed reports whether a simulated process has been killed, so that its work must end at once.
	// It is nil on a real machine.
	Killed func() bool
	// Pristine means that no cluster has ever existed on the network, so a node need not wait to
	// hear from an existing cluster.
	Pristine bool
	// SnapshotBytes is the size of the log that triggers a snapshot; 0 means the default of package
	// consensus.
	SnapshotBytes int64
}

// Real returns the operating system, for a node that opens its sockets with network.
func Real(network link.Network) Host {
	h := Host{Name: systemName(), FS: disk.System{}, Clock: boottime.Clock(), Now: time.Now}
	h.Addresses, h.AddressesErr = h.addresses(network)
	return h
}

// PresentAddresses returns the IP addresses that the machine has now, none if the system does not
// report them. The caller must not change them.
func (h Host) PresentAddresses(network link.Network) []netip.Addr {
	addresses, _ := h.addresses(network)
	return addresses
}

func (h Host) addresses(network link.Network) ([]netip.Addr, error) {
	if wrapper, ok := network.(*link.Resolving); ok {
		network = wrapper.Network
	}

	// The documentation of kith.Network describes this optional method.
	if virtual, ok := network.(interface{ Addr() netip.Addr }); ok {
		return []netip.Addr{virtual.Addr()}, nil
	}
	if h.Simulated {
		return h.Addresses, nil
	}
	return systemAddresses()
}

// Simulate returns a machine with a disk in memory, one IP address and Go's clocks. The caller may
// replace further parts.
func Simulate(files disk.FS, addr netip.Addr) Host {
	start := time.Now()
	return Host{
		Name:      systemName(),
		FS:        files,
		Clock:     func() time.Duration { return time.Since(start) },
		Now:       time.Now,
		Addresses: []netip.Addr{addr},
		Simulated: true,
	}
}

func systemName() string {
	host, _ := os.Hostname()
	name, _, _ := strings.Cut(host, ".")
	return name
}

func systemAddresses() (addresses []netip.Addr, _ error) {
	interfaces, err := net.InterfaceAddrs()
	if err != nil {
		return nil, addressesError(err, runtime.GOOS)
	}

	for _, a := range interfaces {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			addresses = append(addresses, prefix.Addr().Unmap())
		}
	}
	return addresses, nil
}

// addressesError explains why a system does not list its addresses. A sandbox can refuse the call
// with any error. So every error except a shortage of sockets may come from a sandbox.
func addressesError(err error, system string) error {
	if system != "linux" || sockerr.Exhausted(err) {
		return fmt.Errorf("cannot list the addresses of this machine: %w", err)
	}
	return fmt.Errorf("cannot list the addresses of this machine: %w; allow netlink sockets "+
		"(systemd: add AF_NETLINK to RestrictAddressFamilies=)", err)
}
