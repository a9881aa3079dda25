package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// Files are the files that a node needs to start. Empty paths mean the default ones.
type Files struct {
	// Peers is the path of the peers file, and Key that of the cluster key.
	Peers, Key string
}

// ExamineFiles examines the files of a running node, which may not start again with them. inUse is
// the path of its peers file, as its status has it.
func ExamineFiles(files Files, inUse string) []kithtype.Finding {
	if files.Peers == "" && filepath.IsAbs(inUse) { // else it depends on the node's working directory
		files.Peers = inUse
	}
	if files.Peers == "" {
		return nil
	}

	var m health.Machine
	_, m.PeersFile = readPeersFile(files.Peers)
	_, m.KeyFile = readKeyFile(files, false)
	return health.Diagnose(health.Facts{Machine: &m}).List()
}

// ExamineMachine examines this machine and the control ports of all peers, without the help of an
// agent.
func ExamineMachine(ctx context.Context, files Files) []kithtype.Finding {
	return health.Diagnose(health.Facts{Machine: machineFacts(ctx, files)}).List()
}

func machineFacts(ctx context.Context, files Files) *health.Machine {
	if files.Peers == "" {
		path, err := peers.Find()
		if err != nil {
			return &health.Machine{SearchError: phrase.Error(err)}
		}
		files.Peers = path
	}

	list, peersFile := readPeersFile(files.Peers)
	m := &health.Machine{PeersFile: peersFile}
	if list == nil {
		return m
	}

	m.Dir, m.DiskFree = freeSpace()
	key, keyFile := readKeyFile(files, slices.ContainsFunc(list.Peers, func(p *peers.Peer) bool { return !p.IsLoopback() }))
	if m.KeyFile = keyFile; keyFile != nil {
		if keyFile.Error != "" {
			return m
		}
		keyFile.Rotation = KeyRotation(key)
	}

	here := localPeers(list)
	hostname, _ := os.Hostname()
	m.Unlisted = len(here) == 0
	m.Probed = &kithtype.Checkup{Status: kithtype.Status{Name: cmp.Or(hostname, "this machine"), PeersPath: files.Peers}}
	ports, delays := tryControlPorts(ctx, list, key)
	for i, port := range ports {
		if delays[i] > 0 {
			m.Late = append(m.Late, health.LatePeer{Name: list.Peers[i].Name, Delay: delays[i]})
		}

		p := Peer{Name: list.Peers[i].Name, Control: port}
		if len(here) == 1 && here[0] == list.Peers[i] && (port.Failure == "" || port.Failure == health.FailureRefused) {
			m.Own = &p
		} else {
			m.Probed.Peers = append(m.Probed.Peers, p)
		}
	}
	return m
}

// readPeersFile returns the list, nil if it is invalid, and the facts about its file.
func readPeersFile(path string) (*peers.Peers, *health.PeersFile) {
	list, err := peers.LoadFrom(path)
	if err == nil {
		err = list.Validate()
	}
	if err != nil {
		return nil, &health.PeersFile{Path: redact.Value(path), Error: phrase.Error(redact.Input(err, path))}
	}

	file := &health.PeersFile{Path: path, Peers: len(list.Peers)}
	for _, w := range list.Warnings() {
		file.Warnings = append(file.Warnings, fmt.Sprint(w))
	}
	return list, file
}

// readKeyFile returns the cluster key, zero if there is none, and the facts about its file, nil if
// a node can start without it.
func readKeyFile(files Files, needed bool) (clusterkey.Key, *health.KeyFile) {
	path := cmp.Or(files.Key, filepath.Join(filepath.Dir(files.Peers), "key"))
	key, err := secret.Load(path)
	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case err == nil:
		return key, &health.KeyFile{Path: path}
	case missing && !needed && files.Key == "":
		return key, nil // the node may have its key from elsewhere
	}
	return key, &health.KeyFile{Path: path, Error: phrase.Error(err), Missing: missing && secret.CheckPath(path) == nil}
}

// freeSpace returns the space on the disk that has the state directory by default, and a directory
// on it, "" if that is unknown.
func freeSpace() (dir string, free int64) {
	dir, err := statedir.Parent(os.Geteuid())
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) { // it may not exist yet
		if free, ok := host.FreeSpace(dir); ok {
			return dir, free
		}
	}
	return "", 0
}

// localPeers returns the peers that have the name or an address of this machine.
func localPeers(list *peers.Peers) []*peers.Peer {
	here := list.Local("")
	addresses, _ := net.InterfaceAddrs()
	for _, p := range list.Peers {
		ip, err := netip.ParseAddr(p.Host())
		own := func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && prefix.Addr().Unmap() == ip.Unmap()
		}
		if err == nil && !slices.Contains(here, p) && slices.ContainsFunc(addresses, own) {
			here = append(here, p)
		}
	}
	return here
}

// tryControlPorts tries to reach the control port of each peer, and returns their scheduling delays.
func tryControlPorts(ctx context.Context, list *peers.Peers, key clusterkey.Key) ([]Port, []time.Duration) {
	cluster, _ := list.Cluster() // an ignored label is among the warnings of the list
	cfg := link.Config{Network: link.System{}, Cluster: cmp.Or(cluster, "kith"), Name: "kith-doctor", Key: key}
	ports, delays := make([]Port, len(list.Peers)), make([]time.Duration, len(list.Peers))
	var running sync.WaitGroup
	for i, p := range list.Peers {
		running.Go(func() {
			ports[i].Address = p.ControlEndpoint()
			var err error
			delays[i], err = lastingDelay(ctx, cfg, ports[i].Address)
			if _, refused := errors.AsType[*link.Refusal](err); err == nil || refused { // a node does not answer to everyone
				return
			}
			ports[i].Failure, ports[i].Error = string(link.FailureOf(err)), err.Error()
			if e, ok := errors.AsType[*link.PeerError](err); ok {
				ports[i].Error = e.Cause()
			}
		})
	}

	running.Wait()
	return ports, delays
}

// handshakeLimit is enough for a handshake with a node that runs three seconds late.
const handshakeLimit = 12 * time.Second

// lastingDelay returns the scheduling delay of the node at addr. It asks a late node again after a
// pause, so that a short delay does not count. The error is that of the first handshake.
func lastingDelay(ctx context.Context, cfg link.Config, addr string) (time.Duration, error) {
	ask := func() (time.Duration, error) {
		ctx, cancel := context.WithTimeout(ctx, handshakeLimit)
		defer cancel()

		cfg.Late = late.NewMeter(nil)
		id, err := link.AskIdentity(ctx, cfg, addr)
		return cfg.Late.Between(id.Name), err
	}

	began := time.Now()
	first, err := ask()
	if first == 0 || !wakeup.Sleep(ctx, minLateTime-time.Since(began)) {
		return 0, err
	}
	if second, err := ask(); err == nil {
		return second, nil
	}
	return first, nil
}
