// Package endpoint applies the decisions of package locate: it determines where this node listens,
// opens its state directory, and asks to join. Only the advertised [Address] can change while the node runs.
package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// ErrNoKey means that the node would listen beyond loopback without a cluster key.
var ErrNoKey = errors.New("kith: no cluster key")

// Config describes the node. Fields without a comment mean the same as in kith.Config.
type Config struct {
	Name          string
	PID           uint32
	Cluster       string
	Dir           string
	Key           clusterkey.Key // zero without one
	KeyFile       string         // see Endpoint.KeyFile
	Insecure      bool
	Expect        int
	Bind          netip.Addr  // zero for the default
	Advertise     string      // the host alone
	Self          *peers.Peer // the node's entry in the list
	OwnsEntry     bool        // the node has joined, so it may change the address in its entry
	Origin        Origin      // where the addresses in its list come from
	Edited        bool        // the host of Self has been edited since the last run
	KeepPort      bool        // see peerlist.JoinRequest
	Observer      *peers.Peer // the entry that an observer runs with, which is in no list; set by Observe
	Joined        string      // the ID of the cluster that has accepted this node; set by Join and Observe
	Feature       uint64      // see link.Identity
	OldestFeature uint64      // see link.Config
	Last          Memory      // what the node remembers from earlier runs
	Network       link.Network
	Host          host.Host
	Log           *slog.Logger
}

// Endpoint is this node's identity and where it listens.
type Endpoint struct {
	Self      *peers.Peer    // the entry in the list that the node was started with
	Cluster   string         // the label of gossip and handshakes
	Key       clusterkey.Key // zero without one
	PeersPath string         // "" without a peers file
	Bind      string         // of the control port
	Advertise netip.Addr     // at the start; see Advertised
	ID        membership.Incarnation
	// FormerHost is the host that the list had for this node, if Self has the configured host instead.
	FormerHost string

	cfg         Config
	bound       netip.Addr   // the address of both ports, zero for all addresses
	record      netip.Addr   // what the host name resolved to at the start, zero if it did not resolve
	provisional bool         // the name had no address of this machine at the start
	relay       net.Listener // listens on the former message port, nil without one
	hasMessages bool         // the node listens on its message port
	portsErr    error        // why the node has started without the listed ports
	tracker     tracker
}

// Find determines the endpoint from the list. It waits for DNS and for former peers, seven seconds at most.
func Find(ctx context.Context, cfg Config, list *peers.Peers, path string) (*Endpoint, error) {
	e := &Endpoint{PeersPath: path, ID: membership.NewIncarnation(cfg.Host.Now(), rand.Uint64()), cfg: cfg}
	e.tracker.news, e.tracker.calls, e.tracker.hosts = make(chan struct{}, 1), make(map[call]time.Time), make(map[string]bool)

	var err error
	if e.Cluster, err = ClusterName(cfg.Cluster, list); err != nil {
		return nil, err
	}
	e.Self, e.Key = cmp.Or(cfg.Observer, cfg.Self).Clone(), cfg.Key
	if err := e.applyAdvertise(list); err != nil {
		return nil, err
	}

	if e.Key.IsZero() && !cfg.Insecure && !e.Self.IsLoopback() {
		create := "`kith keygen --output FILE`, name the file in $KITH_KEY_FILE or set Config.Key,"
		if _, err := os.Stat(filepath.Dir(cfg.KeyFile)); cfg.KeyFile != "" && err == nil {
			create = "`kith keygen --output " + phrase.Word(cfg.KeyFile) + "`"
		}
		return nil, fmt.Errorf("%w: refusing to listen on %s, where anyone could join: run %s and copy that file to every peer, or set Config.Insecure (--insecure)",
			ErrNoKey, e.Self.ControlEndpoint(), create)
	}
	if cfg.Bind.IsValid() { // the node answers at no other address
		e.cfg.Host.Addresses, e.cfg.Host.AddressesErr = []netip.Addr{cfg.Bind}, nil
	}
	e.tracker.machine = e.cfg.Host.Addresses
	if err := e.resolve(ctx, list); err != nil {
		return nil, err
	}

	if e.bindTo(cfg.Bind); !cfg.Bind.IsValid() && e.Self.IsLoopback() && !e.mustLeaveLoopback(ctx, list) {
		e.bindTo(e.Advertise)
	}
	e.recallConfirmed(list)
	e.checkNewPorts(ctx)
	if err := e.checkDialled(cfg.Host.Addresses); err != nil {
		return nil, err
	}

	e.warn(list)
	return e, nil
}

// bindTo sets the address of both ports, zero for all addresses.
func (e *Endpoint) bindTo(ip netip.Addr) {
	e.bound, e.Bind = ip, net.JoinHostPort(hostOf(ip), strconv.Itoa(int(e.Self.Control())))
}

// ClusterName returns the name of the cluster: the configured one, else the list's, else "kith".
func ClusterName(configured string, list *peers.Peers) (string, error) {
	name := cmp.Or(givenName(configured, list), "kith")
	if err := membership.ValidateCluster(name); err != nil {
		return "", fmt.Errorf("kith: info.cluster: %w", err)
	}
	return name, nil
}

func givenName(configured string, list *peers.Peers) string {
	name, _ := list.Info["cluster"].(string)
	return cmp.Or(configured, name)
}

// KeyFile returns the file that the node takes its cluster key from when it starts. The file need
// not exist. It returns "" if the key is part of the configuration, or if there is no place for one.
func (e *Endpoint) KeyFile() string { return e.cfg.KeyFile }

// warn logs a warning if this node's address may work only for itself, or only for the other nodes.
func (e *Endpoint) warn(list *peers.Peers) {
	switch remote := slices.ContainsFunc(list.Peers, func(p *peers.Peer) bool { return !p.IsLoopback() }); {
	case e.cfg.Host.AddressesErr != nil && remote && e.cfg.JoinHost() == "":
		e.cfg.Log.Warn("cannot check or follow this node's address", "name", e.Self.Name, "addr", e.Advertise, "error", e.cfg.Host.AddressesErr)
	case e.Advertise.IsLoopback() && remote && len(list.Peers) > 1:
		e.cfg.Log.Warn("this node's address is on loopback, where the peers on other hosts cannot reach it; give it an ip_address",
			"name", e.Self.Name, "host", e.Self.Host(), "resolves_to", e.Advertise)
	case e.MayHaveMoved(): // members will find out
	case !e.Advertise.IsLoopback() && !e.cfg.Host.Simulated && e.cfg.JoinHost() == "" && !slices.Contains(e.cfg.Host.Addresses, e.Advertise):
		e.cfg.Log.Warn("this node's address is not one of this machine's: listening on all of them, as behind NAT; check the name",
			"name", e.Self.Name, "addr", e.Advertise)
	}
}

// MessageEndpoint is where messages arrive, in ZeroMQ's notation: on the addresses of the control port.
func (e *Endpoint) MessageEndpoint() string {
	host, port := cmp.Or(hostOf(e.bound), "*"), "*"
	if e.Self.Port != 0 {
		port = strconv.Itoa(int(e.Self.Port))
	}
	return "tcp://" + net.JoinHostPort(host, port)
}

// Pending describes a change in a newer list that takes effect only when this node restarts, "" if
// there is none. It advises the restart only if the address in the node's entry is accepted; see
// [Endpoint.EntryState].
func (e *Endpoint) Pending(list *peers.Peers, inMemory bool) string {
	remedy := ""
	if e.EntryState(list) == EntryAccepted {
		remedy = ": restart to apply"
	}

	if cluster, _ := ClusterName(e.cfg.Cluster, list); cluster != e.Cluster {
		return fmt.Sprintf("the peers list now names cluster %q, this node runs in %q", cluster, e.Cluster) + remedy
	}
	if e.cfg.Observer != nil {
		if err := peerlist.CheckObserver(list, e.Self.Name); err != nil {
			return err.Error()
		}
		return ""
	}

	now, err := list.Get(e.Self.Name)
	if err != nil {
		i := slices.IndexFunc(list.Peers, func(p *peers.Peer) bool { return p.ControlEndpoint() == e.Self.ControlEndpoint() })
		if i < 0 {
			return fmt.Sprintf("%s is no longer in the peers list: stop it, or put it back", e.Self.Name)
		}
		return fmt.Sprintf("%s is now named %s in the peers list", e.Self.Name, list.Peers[i].Name) + remedy
	}
	follows := e.IsMovable() && now.IPAddr != "" && !e.IsEdited(ipOf(now))
	if follows || e.FormerHost != "" && peerlist.HasHost(now, e.FormerHost) { // this node is changing the host itself
		now = now.Clone()
		peerlist.SetHost(now, e.Self.Host())
	}

	applied := e.appliedEntry(now, list)
	if e.portsErr != nil && addressOf(now) == addressOf(e.cfg.Self) {
		return fmt.Sprintf("%s keeps its former ports, because it cannot open those in the peers list: %v; "+
			"correct that entry, or free the port and start the node again", e.Self.Name, e.portsErr)
	}
	describe := func(p *peers.Peer) string {
		return fmt.Sprintf("(pid %d, %s, control port %d)", p.PID, p.Endpoint(false), p.Control())
	}
	if before, now := describe(applied), describe(now); now != before {
		return fmt.Sprintf("the entry of %s in the peers list was %s at its start and is now %s", e.Self.Name, before, now) + remedy
	}
	if inMemory && len(list.Peers) > 1 {
		return fmt.Sprintf("%s was started as a cluster of one, in memory, and the peers list now has %d peers", e.Self.Name, len(list.Peers)) + remedy
	}
	return ""
}

// appliedEntry returns Self with those parts of its new entry that need no restart.
func (e *Endpoint) appliedEntry(now *peers.Peer, list *peers.Peers) *peers.Peer {
	t, applied := &e.tracker, e.Self.Clone()
	t.mu.Lock()
	defer t.mu.Unlock()

	if ip := ipOf(now); ip == t.current.Control.Addr() || e.checksEntry(list) && (ip.IsValid() || t.leadsHere(now.Host())) {
		peerlist.SetHost(applied, now.Host())
	}
	if e.hasPorts(now) {
		applied.Port, applied.ControlPort = now.Port, now.ControlPort
	}
	return applied
}
