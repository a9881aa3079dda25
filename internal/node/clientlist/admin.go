package clientlist

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

const (
	// MaxName is the longest name of a client, in bytes.
	MaxName = 255

	// answerTime is how long a node may take to send its report.
	answerTime = 2 * time.Second
	// closeTime is how long an engine may take to close the connections of a removed client.
	closeTime = 1500 * time.Millisecond
	// applyTime is how long a change waits for nodes that answer, but have not applied it.
	applyTime = 3 * time.Second
)

var (
	// ErrTaken means that the list already has the name with another key, or the key with another name.
	ErrTaken = errors.New("the cluster already has this client")
	// ErrNotListed means that the list lacks the name.
	ErrNotListed = errors.New("no such client in the cluster's list")
)

// Node is what an Admin needs of a node.
type Node interface {
	KV() *kv.Store
	RequestAll(ctx context.Context, subject string, body []byte, opts ...transport.CallOption) iter.Seq2[transport.Message, error]
}

// Admin lists, adds and removes clients. Its methods block until a majority has answered, or ctx
// ends. They may be called concurrently.
type Admin struct {
	Node Node
	// Self is the name of Node.
	Self string
}

// List returns the clients in the cluster's list and in the nodes' settings.
func (a Admin) List(ctx context.Context) (kithtype.MessageClients, error) {
	keys, err := a.read(ctx)
	if err != nil {
		return kithtype.MessageClients{}, err
	}
	return a.survey(ctx).summary(keys), nil
}

// Add admits the client that has a public key, and returns the resulting list. It waits briefly until
// the nodes know the key, because libzmq does not connect again after a rejection. Adding the same
// client twice is no error. The errors include ErrTaken and kv.ErrInvalid.
func (a Admin) Add(ctx context.Context, name, key string) (list kithtype.MessageClients, _ error) {
	if err := checkName(name); err != nil {
		return list, notDone("%w: %w", kv.ErrInvalid, err)
	}
	if _, err := clusterkey.CurveBytes(key); err != nil {
		return list, notDone("%w: the public key: %w", kv.ErrInvalid, err)
	}
	switch s := a.survey(ctx); {
	case len(s.reports) == 0:
		return list, notDone("%w: %s has no message port; ask a node that has one", kv.ErrInvalid, a.Self)
	case s.serverKey == "":
		return list, notDone("%w: the cluster has no key, so its clients need none; see `kith keygen`", kv.ErrInvalid)
	}

	keys, err := a.write(ctx, name, key)
	if err != nil {
		return list, err
	}
	return a.await(ctx, keys, func(r Report) bool { return r.Added[name] == key }), nil
}

// write stores a client, and returns the resulting list.
func (a Admin) write(ctx context.Context, name, key string) (map[string]string, error) {
	value, _ := json.Marshal(record{key}) // a string cannot fail
	for {
		keys, err := a.read(ctx)
		switch _, listed := keys[name]; {
		case err != nil || keys[name] == key:
			return keys, err
		case listed:
			return nil, notDone("%w; to give %q new keys, remove it first", ErrTaken, name)
		case slices.Contains(slices.Collect(maps.Values(keys)), key):
			return nil, notDone("%w: another name has the same key", ErrTaken)
		}

		_, err = a.Node.KV().Set(ctx, Prefix+name, value, kv.IfAbsent())
		if _, raced := errors.AsType[*kv.ConflictError](err); !raced {
			keys[name] = key
			return keys, err
		}
	}
}

// Remove deletes a client from the list, and returns the resulting list. It waits briefly until the
// nodes have closed the client's connections. The errors include ErrNotListed.
func (a Admin) Remove(ctx context.Context, name string) (list kithtype.MessageClients, _ error) {
	keys, err := a.read(ctx)
	if err != nil {
		return list, err
	}

	key, listed := keys[name]
	if !listed {
		if nodes := a.survey(ctx).admitting(name); len(nodes) > 0 {
			return list, notDone("%w: %q is in the settings of %s; remove it there, and restart them", ErrNotListed, name, strings.Join(nodes, ", "))
		}
		return list, notDone("%w: %q", ErrNotListed, name)
	}
	if _, err := a.Node.KV().Delete(ctx, Prefix+name); err != nil {
		return list, err
	}

	delete(keys, name)
	removed := time.Now()
	return a.await(ctx, keys, func(r Report) bool {
		// Connections that have the keys of the settings stay open.
		closed := r.Connections[name] == 0 || slices.Contains(r.Settings, name) && time.Since(removed) > closeTime
		return closed && (key == "" || r.Added[name] != key)
	}), nil
}

// read returns the public keys in the list, by name. An entry that is not valid has the key "".
func (a Admin) read(ctx context.Context) (map[string]string, error) {
	keys := map[string]string{}
	for e, err := range a.Node.KV().All(ctx, Prefix) {
		if err != nil {
			return nil, err
		}
		name, key := parse(e)
		keys[name] = key
	}
	return keys, nil
}

// await asks the nodes until all that answer have applied a change, or applyTime has passed.
func (a Admin) await(ctx context.Context, keys map[string]string, applied func(Report) bool) kithtype.MessageClients {
	pause := retry.Backoff{Min: 2 * time.Millisecond, Max: 100 * time.Millisecond} // followers apply a moment after the leader
	for deadline := time.Now().Add(applyTime); ; {
		s := a.survey(ctx)
		list := s.summary(keys)
		for _, node := range slices.Sorted(maps.Keys(s.reports)) {
			if !applied(s.reports[node]) {
				list.Behind = append(list.Behind, node)
			}
		}
		if len(list.Behind) == 0 || time.Now().After(deadline) || !pause.Sleep(ctx) {
			return list
		}
	}
}

// survey holds the answers of all nodes.
type survey struct {
	reports          map[string]Report // by node
	serverKey        string            // preferably the own node's: the keys differ during a rotation
	ignoring, silent []string
}

func (a Admin) survey(ctx context.Context) survey {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()

	s := survey{reports: map[string]Report{}, ignoring: []string{}, silent: []string{}}
	for m, err := range a.Node.RequestAll(ctx, Subject, nil) {
		var r Report
		switch {
		case errors.Is(err, transport.ErrNoHandler):
			s.ignoring = append(s.ignoring, m.Peer)
		case err != nil || json.Unmarshal(m.Body, &r) != nil:
			s.silent = append(s.silent, m.Peer)
		default:
			s.reports[m.Peer] = r
			if s.serverKey == "" || m.Peer == a.Self {
				s.serverKey = r.ServerKey
			}
		}
	}

	slices.Sort(s.ignoring)
	slices.Sort(s.silent)
	return s
}

// admitting returns the sorted names of the nodes whose settings have a client.
func (s survey) admitting(client string) []string {
	nodes := []string{}
	for node, r := range s.reports {
		if slices.Contains(r.Settings, client) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// summary combines the answers with the cluster's list.
func (s survey) summary(keys map[string]string) kithtype.MessageClients {
	names := slices.Collect(maps.Keys(keys))
	for _, r := range s.reports {
		names = append(names, r.Settings...)
	}
	slices.Sort(names)

	list := kithtype.MessageClients{
		ServerKey: s.serverKey,
		Clients:   []kithtype.MessageClient{},
		Ignoring:  s.ignoring,
		Silent:    s.silent,
		Behind:    []string{},
	}
	for _, name := range slices.Compact(names) {
		c := kithtype.MessageClient{Name: name, Key: keys[name], Settings: s.admitting(name), Connections: map[string]int{}}
		for node, r := range s.reports {
			if n := r.Connections[name]; n > 0 {
				c.Connections[node] = n
			}
		}
		list.Clients = append(list.Clients, c)
	}
	return list
}

// checkName returns an error unless a name is fit for keys, headers and terminals.
func checkName(name string) error {
	switch {
	case name == "" || len(name) > MaxName:
		return fmt.Errorf("the name of a client must have 1 to %d bytes", MaxName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the name of a client must be UTF-8 without control characters")
	case strings.TrimSpace(name) != name:
		return errors.New("the name of a client must not begin or end with a space")
	}
	return nil
}

func notDone(format string, args ...any) error {
	return &outcome.Error{Outcome: outcome.NotDone, Err: fmt.Errorf(format, args...)}
}
