package main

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

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// nodeFiles are the files that a node needs to start. Empty paths mean the default ones.
type nodeFiles struct{ peers, key string }

// localFindings are the results of examining this machine.
type localFindings []httpapi.Finding

func (l *localFindings) add(level, about, format string, args ...any) {
	*l = append(*l, httpapi.Finding{Level: level, About: about, Text: fmt.Sprintf(format, args...)})
}

const (
	aboutPeersFile = "peers file"
	aboutKey       = "key"
	aboutMachine   = "this machine"
)

// examineFiles examines the files of the node whose agent has answered: it may not start again with them.
func examineFiles(files nodeFiles, d httpapi.Diagnosis) []httpapi.Finding {
	var found localFindings
	i := slices.IndexFunc(d.Checkups, func(c kith.Checkup) bool { return c.Status.Name == d.Node })
	if i >= 0 && files.peers == "" && filepath.IsAbs(d.Checkups[i].Status.PeersPath) { // else it depends on the agent's working directory
		files.peers = d.Checkups[i].Status.PeersPath
	}
	if files.peers == "" {
		return nil
	}
	found.peersFile(files.peers)
	found.keyFile(files, false)
	return found
}

// examineMachine examines this machine and the control ports of all peers, without the help of an agent.
func examineMachine(ctx context.Context, files nodeFiles) []httpapi.Finding {
	var found localFindings
	if files.peers == "" {
		path, err := peers.Find()
		if err != nil {
			found.add(httpapi.LevelProblem, aboutPeersFile, "%s; make one with `kith peers add NAME --ip ADDRESS --port PORT`, or name a running agent with --api", errorText(err))
			return found
		}
		files.peers = path
	}
	list := found.peersFile(files.peers)
	if list == nil {
		return found
	}
	remote := slices.ContainsFunc(list.Peers, func(p *peers.Peer) bool { return !p.IsLoopback() })
	key, usable := found.keyFile(files, remote)
	found.freeSpace()
	if !usable {
		return found
	}
	here := localPeers(list)
	hostname, _ := os.Hostname()
	c := kith.Checkup{Status: kith.Status{Name: cmp.Or(hostname, aboutMachine), PeersPath: files.peers}}
	for i, port := range tryControlPorts(ctx, list, key) {
		p := list.Peers[i]
		switch own := len(here) == 1 && here[0] == p; {
		case own && port.Failure == "":
			found.add(httpapi.LevelOK, aboutMachine, "%s runs here; for all checks, name an agent with --api", p.Name)
		case own && port.Failure == string(link.FailureRefused):
			found.add(httpapi.LevelProblem, aboutMachine, "%s belongs here and does not run: nothing listens at %s; start it, for example with `systemctl start kith`", p.Name, port.Address)
		default:
			c.Peers = append(c.Peers, kith.PeerCheckup{Name: p.Name, Control: port})
		}
	}
	if len(here) == 0 {
		found.add(httpapi.LevelWarning, aboutMachine, "no peer of the list has the name or an address of this machine (%s): a node needs --name to start here", hostname)
	}
	return append(found, httpapi.DiagnosePeers(c)...)
}

// peersFile examines the peers file and returns the list, nil if it is invalid.
func (l *localFindings) peersFile(path string) *peers.Peers {
	list, err := peers.LoadFrom(path)
	if err == nil {
		err = list.Validate()
	}
	if err != nil {
		l.add(httpapi.LevelProblem, aboutPeersFile, "%s; no node can start with it: correct it, and check it with `kith peers validate %s`",
			errorText(redact.Input(err, path)), redact.Value(path))
		return nil
	}
	for _, w := range list.Warnings() {
		l.add(httpapi.LevelWarning, aboutPeersFile, "%s: %s", path, w)
	}
	if len(list.Warnings()) == 0 {
		l.add(httpapi.LevelOK, aboutPeersFile, "%s is valid, with %s", path, count(len(list.Peers), "peer"))
	}
	return list
}

// keyFile examines the file with the cluster key. It returns the key, which is zero if there is none, and whether a node could start with
// that.
func (l *localFindings) keyFile(files nodeFiles, needed bool) (key clusterkey.Key, usable bool) {
	path := cmp.Or(files.key, keyBeside(files.peers))
	key, err := secret.Load(path)
	switch {
	case err == nil:
		l.add(httpapi.LevelOK, aboutKey, "%s can be used", path)
	case errors.Is(err, fs.ErrNotExist) && !needed && files.key == "":
		return key, true // the node may have its key from elsewhere
	case errors.Is(err, fs.ErrNotExist) && secret.CheckPath(path) == nil:
		l.add(httpapi.LevelProblem, aboutKey, "there is no cluster key: copy that of another node to %s, or make the first one with `kith keygen --output %[1]s`", path)
	default:
		l.add(httpapi.LevelProblem, aboutKey, "%s; no node can start with it", errorText(err))
	}
	return key, err == nil
}

// freeSpace examines the disk that has the state directory by default.
func (l *localFindings) freeSpace() {
	const least = 256 << 20
	dir, err := statedir.Parent(os.Geteuid())
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) { // it may not exist yet
		if free, ok := host.FreeSpace(dir); ok && free < least {
			l.add(httpapi.LevelWarning, "disks", "%s has only %s left: when the disk is full, nodes stop writing; free some", dir, size(free))
			return
		} else if ok {
			l.add(httpapi.LevelOK, "disks", "%s has %s left", dir, size(free))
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
func tryControlPorts(ctx context.Context, list *peers.Peers, key clusterkey.Key) []kith.PortCheckup {
	cluster, _ := list.Cluster() // an ignored label is among the warnings of the list
	cfg := link.Config{Network: link.System{}, Cluster: cmp.Or(cluster, "kith"), Name: "kith-doctor", Key: key}
	ports := make([]kith.PortCheckup, len(list.Peers))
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
