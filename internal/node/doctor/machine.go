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

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// Files are the files that a node needs to start. Empty paths mean the default ones.
type Files struct {
	// Peers is the path of the peers file, and Key that of the cluster key.
	Peers, Key string
}

// localFindings are the results of examining this machine.
type localFindings []kithtype.Finding

func (l *localFindings) add(level, about, format string, args ...any) {
	*l = append(*l, kithtype.Finding{Level: level, About: about, Text: fmt.Sprintf(format, args...)})
}

const (
	aboutPeersFile = "peers file"
	aboutKey       = "key"
	aboutMachine   = "this machine"
)

// ExamineFiles examines the files of a running node, which may not start again with them. inUse is
// the path of its peers file, as its status has it.
func ExamineFiles(files Files, inUse string) []kithtype.Finding {
	if files.Peers == "" && filepath.IsAbs(inUse) { // else it depends on the node's working directory
		files.Peers = inUse
	}
	if files.Peers == "" {
		return nil
	}

	var found localFindings
	found.peersFile(files.Peers)
	found.keyFile(files, false)
	return found
}

// ExamineMachine examines this machine and the control ports of all peers, without the help of an
// agent.
func ExamineMachine(ctx context.Context, files Files) []kithtype.Finding {
	var found localFindings
	if files.Peers == "" {
		path, err := peers.Find()
		if err != nil {
			found.add(kithtype.LevelProblem, aboutPeersFile, "%s; make one with `kith peers add NAME --ip ADDRESS --port PORT`, or name a running agent with --api", phrase.Error(err))
			return found
		}
		files.Peers = path
	}

	list := found.peersFile(files.Peers)
	if list == nil {
		return found
	}

	remote := slices.ContainsFunc(list.Peers, func(p *peers.Peer) bool { return !p.IsLoopback() })
	key, usable := found.keyFile(files, remote)
	for _, warning := range KeyRotation(key) {
		found.add(kithtype.LevelWarning, aboutKey, "%s", warning)
	}
	found.freeSpace()
	if !usable {
		return found
	}

	here := localPeers(list)
	hostname, _ := os.Hostname()
	c := kithtype.Checkup{Status: kithtype.Status{Name: cmp.Or(hostname, aboutMachine), PeersPath: files.Peers}}
	for i, port := range tryControlPorts(ctx, list, key) {
		p := list.Peers[i]
		switch own := len(here) == 1 && here[0] == p; {
		case own && port.Failure == "":
			found.add(kithtype.LevelOK, aboutMachine, "%s runs here; for all checks, name an agent with --api", p.Name)
		case own && port.Failure == string(link.FailureRefused):
			found.add(kithtype.LevelProblem, aboutMachine, "%s belongs here and does not run: nothing listens at %s; start it, for example with `systemctl start kith`", p.Name, port.Address)
		default:
			c.Peers = append(c.Peers, kithtype.PeerCheckup{Name: p.Name, Control: port})
		}
	}

	if len(here) == 0 {
		found.add(kithtype.LevelWarning, aboutMachine, "no peer of the list has the name or an address of this machine (%s): a node needs --name to start here", hostname)
	}
	return append(found, DiagnosePeers(c)...)
}

// peersFile examines the peers file and returns the list, nil if it is invalid.
func (l *localFindings) peersFile(path string) *peers.Peers {
	list, err := peers.LoadFrom(path)
	if err == nil {
		err = list.Validate()
	}

	if err != nil {
		l.add(kithtype.LevelProblem, aboutPeersFile, "%s; no node can start with it: correct it, and check it with `kith peers validate %s`",
			phrase.Error(redact.Input(err, path)), redact.Value(path))
		return nil
	}

	for _, w := range list.Warnings() {
		l.add(kithtype.LevelWarning, aboutPeersFile, "%s: %s", path, w)
	}

	if len(list.Warnings()) == 0 {
		l.add(kithtype.LevelOK, aboutPeersFile, "%s is valid, with %s", path, phrase.Count(len(list.Peers), "peer"))
	}
	return list
}

// keyFile examines the file with the cluster key. It returns the key, which is zero if there is
// none, and whether a node could start with that.
func (l *localFindings) keyFile(files Files, needed bool) (key clusterkey.Key, usable bool) {
	path := cmp.Or(files.Key, filepath.Join(filepath.Dir(files.Peers), "key"))
	key, err := secret.Load(path)
	switch {
	case err == nil:
		l.add(kithtype.LevelOK, aboutKey, "%s can be used", path)
	case errors.Is(err, fs.ErrNotExist) && !needed && files.Key == "":
		return key, true // the node may have its key from elsewhere
	case errors.Is(err, fs.ErrNotExist) && secret.CheckPath(path) == nil:
		l.add(kithtype.LevelProblem, aboutKey, "there is no cluster key: copy that of another node to %s, or make the first one with `kith keygen --output %[1]s`", path)
	default:
		l.add(kithtype.LevelProblem, aboutKey, "%s; no node can start with it", phrase.Error(err))
	}
	return key, err == nil
}

// freeSpace examines the disk that has the state directory by default.
func (l *localFindings) freeSpace() {
	const least = 256 << 20
	dir, err := statedir.Parent(os.Geteuid())
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) { // it may not exist yet
		if free, ok := host.FreeSpace(dir); ok && free < least {
			l.add(kithtype.LevelWarning, "disks", "%s has only %s left: when the disk is full, nodes stop writing; free some", dir, phrase.Size(free))
			return
		} else if ok {
			l.add(kithtype.LevelOK, "disks", "%s has %s left", dir, phrase.Size(free))
			return
		}
	}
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

// tryControlPorts tries to reach the control port of each peer.
func tryControlPorts(ctx context.Context, list *peers.Peers, key clusterkey.Key) []kithtype.PortCheckup {
	cluster, _ := list.Cluster() // an ignored label is among the warnings of the list
	cfg := link.Config{Network: link.System{}, Cluster: cmp.Or(cluster, "kith"), Name: "kith-doctor", Key: key}
	ports := make([]kithtype.PortCheckup, len(list.Peers))
	var running sync.WaitGroup
	for i, p := range list.Peers {
		running.Go(func() {
			ports[i].Address = p.ControlEndpoint()
			_, err := link.AskIdentity(ctx, cfg, ports[i].Address)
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
	return ports
}
