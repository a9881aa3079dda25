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
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// Files are the files that a node needs to start.
type Files struct {
	// Local is the result of the search, which has used Named.
	Local locate.Local
	// Named is the peers file and NamedKey the key file that the user has named. Each may be "".
	Named, NamedKey string
	// Users are the IDs of the users that have nodes here, as far as the command knows them.
	Users []int
}

// ExamineFiles examines the named files of a running node, which may not start again with them.
func ExamineFiles(files Files) []kithtype.Finding {
	var m health.Machine
	if files.Named != "" {
		_, m.PeersFile = readPeersFile(files.Named)
	}
	_, m.KeyFile = readKeyFile(files, false)
	return health.Diagnose(health.Facts{Machine: &m}).List()
}

// ExamineMachine examines this machine and the control ports of all peers, without the help of an
// agent.
func ExamineMachine(ctx context.Context, files Files) []kithtype.Finding {
	findings := health.Diagnose(health.Facts{Machine: machineFacts(ctx, files)}).List()

	list, key := files.Local.List, files.Local.Key
	if files.Named == "" && list.Path != "" {
		findings = append(findings, Explain([]kithtype.Location{{What: kithtype.LocationPeers, Path: list.Path, Reason: list.Reason}})...)
	}
	if files.NamedKey == "" && secret.IsKeyFile(key.Path) {
		findings = append(findings, Explain([]kithtype.Location{{What: kithtype.LocationKey, Path: key.Path, Reason: key.Reason}})...)
	}
	return findings
}

// Explain returns a finding for each location. They only inform.
func Explain(locations []kithtype.Location) (findings []kithtype.Finding) {
	for _, l := range locations {
		text := fmt.Sprintf("the %s is %s: %s", l.What, l.Path, l.Reason)
		if l.Path == "" {
			text = fmt.Sprintf("no path for the %s: %s", l.What, l.Reason)
		}
		findings = append(findings, kithtype.Finding{Level: kithtype.LevelOK, About: "paths", Text: text})
	}
	return findings
}

func machineFacts(ctx context.Context, files Files) *health.Machine {
	path := cmp.Or(files.Named, files.Local.List.Path)
	if path == "" {
		return &health.Machine{SearchError: phrase.Error(files.Local.ListErr)}
	}

	list, peersFile := readPeersFile(path)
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
	m.Probed = &kithtype.Checkup{Status: kithtype.Status{Name: cmp.Or(hostname, "this machine"), PeersPath: path}}
	if keyFile != nil {
		m.Probed.Locations = []kithtype.Location{{What: kithtype.LocationKey, Path: keyFile.Path}}
	}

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
		if isAboutAddress(w) {
			file.Local = append(file.Local, fmt.Sprint(w))
		} else {
			file.Warnings = append(file.Warnings, fmt.Sprint(w))
		}
	}
	return list, file
}

// isAboutAddress reports whether a warning doubts the address of a peer. Warnings about a repeated
// key have no hint, which excludes them.
func isAboutAddress(w peers.Fault) bool {
	return w.Index >= 0 && w.Hint != "" && slices.Contains([]string{"ip_address", "domain", "hostname"}, w.Field)
}

// readKeyFile returns the cluster key, zero if there is none, and the facts about its file, nil if
// a node can start without it.
func readKeyFile(files Files, needed bool) (clusterkey.Key, *health.KeyFile) {
	path := cmp.Or(files.NamedKey, files.Local.Key.Path)
	key, err := secret.Load(path)
	if errors.Is(err, safefile.ErrOtherUser) || errors.Is(err, secret.ErrExposed) {
		if reader := files.otherReader(path); reader != "" {
			if key, err = secret.Examine(path); err == nil {
				return key, &health.KeyFile{Path: path, Reader: reader}
			}
		}
	}

	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case err == nil:
		return key, &health.KeyFile{Path: path}
	case missing && !needed && files.NamedKey == "":
		return key, nil // the node may have its key from elsewhere
	}
	return key, &health.KeyFile{Path: path, Error: phrase.Error(err), Missing: missing && secret.CheckPath(path) == nil}
}

// otherReader returns the user or group of a file, if the node may run as that user or group
// instead of as the user of this command. Otherwise it returns "".
func (f Files) otherReader(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}

	unknown, isOther := len(f.Users) == 0, func(uid int) bool { return uid != os.Geteuid() }
	switch uid, gid := safefile.Owner(info); {
	case uid > 0 && isOther(uid) && (unknown || slices.Contains(f.Users, uid)):
		return fmt.Sprint("user ID ", uid)
	case uid == 0 && (unknown || slices.ContainsFunc(f.Users, isOther)):
		return fmt.Sprint("group ID ", gid)
	}
	return ""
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

	if p, err := list.Get(host.Real(link.System{}).Name); len(here) == 0 && err == nil {
		here = append(here, p)
	}
	return here
}

// tryControlPorts tries to reach the control port of each peer, and returns their scheduling delays.
func tryControlPorts(ctx context.Context, list *peers.Peers, key clusterkey.Key) ([]Port, []time.Duration) {
	cluster, _ := list.Cluster() // an ignored label is among the warnings of the list
	network := link.NewResolving(link.System{})
	defer network.Close()

	cfg := link.Config{Network: network, Cluster: cmp.Or(cluster, "kith"), Name: "kith-doctor", Key: key}
	ports, delays := make([]Port, len(list.Peers)), make([]time.Duration, len(list.Peers))
	var running sync.WaitGroup
	for i, p := range list.Peers {
		running.Go(func() {
			ports[i].Address = p.ControlEndpoint()
			// A slow lookup must not use up the time of the handshake, which reports any failure.
			_, _ = link.Records(ctx, network, ports[i].Address)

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
// pause, so that a short delay does not count. The error comes from the first handshake.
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
