package endpoint

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

const (
	// joinTimeout limits how long a new node looks for a member that adds it, joinRetry a node that has a list from an earlier run.
	joinTimeout = 10 * time.Second
	joinRetry   = 2 * time.Second
	// joinPause is the time between two attempts.
	joinPause = 250 * time.Millisecond
)

// Join asks the members at the addresses, separated by commas, to add this node to the peers list, and returns that. If none does, it
// returns the list of this node's last run, if there is one with this node. files are the paths where the peers file was searched for: the
// cluster key can be beside them. It sets the fields of c that it finds out: Name, Cluster, Dir and Key. It blocks for joinTimeout at most.
func (c *Config) Join(ctx context.Context, addresses string, port uint16, files []string) (*peers.Peers, error) {
	key, former, err := c.prepareJoin(files)
	if err != nil {
		return nil, err
	}
	patience := joinTimeout
	if former != nil {
		patience = joinRetry
	}
	asking, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	j := joiner{Config: c, key: key, request: peerlist.JoinRequest{PID: c.PID, Port: port, Addresses: c.Host.Addresses}}
	if before, err := former.Get(c.Name); err == nil {
		j.former, _ = netip.ParseAddrPort(before.ControlEndpoint()) // host names are not compared
	}
	for logged := ""; ; {
		list, final, err := j.askAll(asking, strings.Split(addresses, ","))
		switch {
		case err == nil:
			return list, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case former != nil:
			c.Log.Warn("cannot join: starting with the peers list of the last run", "error", err)
			return former, nil
		case final || asking.Err() != nil:
			return nil, fmt.Errorf("kith: %s cannot join: %w", c.Name, err)
		}
		if err.Error() != logged {
			logged = err.Error()
			c.Log.Info("cannot join yet", "error", err)
		}
		select {
		case <-time.After(joinPause):
		case <-asking.Done():
			return nil, fmt.Errorf("kith: %s cannot join: %w", c.Name, err)
		}
	}
}

// Resume returns the list that a node which has joined, and has never had a peers file, remembers from
// its last run; nil for other nodes. If there is one, it sets the fields of c as Join does.
func (c *Config) Resume(files []string) *peers.Peers {
	resumed := *c
	_, former, err := resumed.prepareJoin(files)
	if err != nil || former == nil {
		return nil
	}
	if owner, err := statedir.Owner(c.Host.FS, resumed.Dir); err != nil || owner.Peers != "" {
		return nil
	}

	*c = resumed
	return former
}

// prepareJoin completes c, and returns the cluster key and the list of the last run, nil if there is none.
func (c *Config) prepareJoin(files []string) (clusterkey.Key, *peers.Peers, error) {
	c.Name = cmp.Or(c.Name, hostName())
	key, err := joinKey(c.Key, files)
	if err != nil {
		return key, nil, err
	}

	if !key.IsZero() {
		c.Key = key.Text()
	}
	return key, c.formerList(key), nil
}

// joinKey returns the cluster key, which may be beside any of the files.
func joinKey(configured string, files []string) (clusterkey.Key, error) {
	for _, file := range files {
		if secret.IsKeyFile(keyBeside(file)) {
			return findKey(configured, file)
		}
	}
	return findKey(configured, "")
}

// LastAgreed returns the list of the cluster as this node knew it in its last run, nil if there is none
// or if it does not have this node. peersPath is the peers file, which may have the key beside it.
func (c *Config) LastAgreed(peersPath string) *peers.Peers {
	key, err := findKey(c.Key, peersPath)
	if err != nil {
		return nil
	}

	_, base := c.formerBase(cmp.Or(c.Name, hostName()), key)
	if base.Agreed == nil || !c.IsListed(base.Agreed) {
		return nil
	}
	return base.Agreed
}

func hostName() string {
	host, _ := os.Hostname()
	name, _, _ := strings.Cut(host, ".")
	return name
}

// formerBase returns the state directory of the node with this name, and the lists in it. Both are zero if there is none.
func (c *Config) formerBase(name string, key clusterkey.Key) (string, peerlist.Base) {
	dir := c.Dir
	if parent, err := statedir.Parent(os.Geteuid()); dir == "" && err == nil {
		for _, each := range key.All() { // the directory may have been used with the former key
			fingerprint := ""
			if !each.IsZero() {
				fingerprint = each.Fingerprint()
			}
			dir = cmp.Or(dir, statedir.Former(c.Host.FS, parent, name, fingerprint))
		}
	}
	if dir == "" {
		return "", peerlist.Base{}
	}

	base, _ := peerlist.LoadBase(c.Host.FS, filepath.Clean(dir)) // the start reports a damaged one
	return dir, base
}

// formerList returns the list of this node's last run, nil if there is none or if it does not have this node.
func (c *Config) formerList(key clusterkey.Key) *peers.Peers {
	dir, base := c.formerBase(c.Name, key)
	if _, err := base.Read.Get(c.Name); err != nil {
		return nil
	}
	c.Dir = dir
	if owner, err := statedir.Owner(c.Host.FS, dir); err == nil {
		c.Cluster = cmp.Or(c.Cluster, owner.Cluster)
	}
	return base.Read
}

// joiner asks members to add this node.
type joiner struct {
	*Config
	key     clusterkey.Key
	former  netip.AddrPort // this node's control address in its last run
	request peerlist.JoinRequest
}

// askAll asks one member after another. final means that asking again does not help.
func (j joiner) askAll(ctx context.Context, addresses []string) (list *peers.Peers, final bool, err error) {
	final = true
	var errs []error
	for _, addr := range addresses {
		list, last, err := j.ask(ctx, strings.TrimSpace(addr))
		if err == nil {
			return list, true, nil
		}
		final = final && last
		errs = append(errs, err)
	}
	return nil, final, errors.Join(errs...)
}

func (j joiner) ask(ctx context.Context, addr string) (list *peers.Peers, final bool, err error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, true, fmt.Errorf("%w: give the address of a member's control port as HOST:PORT", redact.Input(err, addr))
	}
	if local := (&peers.Peer{Domain: host}).IsLoopback(); j.key.IsZero() && !j.Insecure && !local {
		return nil, true, fmt.Errorf("%w: copy the key file of a member to this machine and set Config.Key or $KITH_KEY_FILE (kith agent --key-file)", ErrNoKey)
	}
	question, _ := json.Marshal(j.request) // numbers and addresses
	answer, id, err := link.AskToJoin(ctx, link.Config{
		Network: j.Network, Cluster: j.Cluster, Name: j.Name, Key: j.key, Feature: j.Feature, Log: j.Log,
		Incarnation: uint64(membership.NewIncarnation(j.Host.Now(), rand.Uint64())),
	}, j.former, addr, question)
	if refusal, ok := errors.AsType[*link.Refusal](err); ok && refusal.Code == link.CodeNameTaken {
		return nil, true, fmt.Errorf("%w: the node at %s is called %s; give this one another name with Config.Name (kith agent --name)",
			membership.ErrNameTaken, refusal.Addr, j.Name)
	}
	if errors.Is(err, link.ErrNotKith) {
		err = fmt.Errorf("%w; a control port is needed, by default 1000 above the message port", err)
	}
	if err != nil {
		return nil, isFinal(err), err
	}
	var reply peerlist.JoinReply
	if err := json.Unmarshal(answer, &reply); err != nil || reply.Error == "" && reply.Peers == nil {
		return nil, true, fmt.Errorf("%s at %s sent a malformed answer", id.Name, addr)
	}
	if reply.Error != "" {
		return nil, !reply.Later, errors.New(reply.Error)
	}
	if name, _ := ClusterName(j.Cluster, reply.Peers); name != id.Cluster {
		j.Cluster = id.Cluster
	}
	return reply.Peers, true, nil
}

// isFinal reports whether a member refuses this node, and will do so again.
func isFinal(err error) bool {
	if refusal, ok := errors.AsType[*link.Refusal](err); ok {
		return refusal.Code != link.CodeNamePending && refusal.Code != link.CodeLeaving
	}
	return slices.ContainsFunc([]error{link.ErrWrongKey, link.ErrOnlyTheyEncrypt, link.ErrOnlyWeEncrypt, link.ErrNotKith, link.ErrForeignTLS},
		func(known error) bool { return errors.Is(err, known) })
}
