package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/peers"
)

// edited is the result of a command that edits the list of peers.
type edited struct {
	Path    string `json:"path"` // "" if there is no file
	Created bool   `json:"created,omitempty"`
	diffJSON
	Cluster *clusterSize `json:"cluster,omitempty"` // after the edit, if an agent has applied it
	same    bool         // nothing was written
}

// editFlags are the flags of commands that edit a peers file.
type editFlags struct {
	file  string
	force bool
	// confirm, if not nil, waits until the cluster has carried out the edit.
	confirm func(context.Context, *client.Client, *peers.Peers) error
}

func (ef *editFlags) add(f *pflag.FlagSet) {
	f.StringVarP(&ef.file, "file", "f", "", "the peers `file` to edit (default: the one that a node would use)")
	f.BoolVar(&ef.force, "force", false, "write the list even if it has faults")
}

func (a *app) peersAddCommand() *cobra.Command {
	return a.addsPeer(&cobra.Command{
		Use:   "add NAME",
		Short: "add a peer to the list of the cluster",
		Long: `Adds a peer to the peers file, which is replaced atomically. If an agent on this machine
uses the file, the whole cluster has the peer when the command returns, and the file has
the list of the cluster: copy it to the other machines, and start the new node. Otherwise
the cluster follows when most voters have the file. A list with faults is refused, unless
--force is given.

With --api or --node and without --file, it edits the list of that node's cluster, and
needs no file. Otherwise it edits the file that a node would use. If there is none, it
edits the list of the cluster of $KITH_API, or of a node here that has a URL or --join.
Without such a node it creates peers.json in the working directory (or $PEERS_PATH).

Without --pid the peer gets the next number after the largest. A host name given as --ip
is used as --hostname.

A new machine can also add itself, with kith agent --join.`,
		Example: `  kith peers add alpha --ip 10.0.0.1 --port 6000
  kith peers add bravo --ip 127.0.0.1 --port 6001 --pid 7 --file test/peers.json
  kith peers add cedar --domain cedar.example.org --port 6000`,
		Args: cobra.ExactArgs(1),
	}, true, func(list *peers.Peers, _ string, p *peers.Peer, force bool) error { return addPeer(list, p, force) })
}

func (a *app) peersReplaceCommand() *cobra.Command {
	return a.addsPeer(&cobra.Command{
		Use:   "replace NAME [NEW-NAME]",
		Short: "replace a peer with another machine",
		Long: `Replaces a peer in the peers file and in the list of the whole cluster, as kith peers add
and remove do, but in one step. Start the new node afterwards. A former voter that still
runs keeps its vote until the new node has caught up. With NEW-NAME, the command first
waits for the work of the former node, unless --force is given.

Without NEW-NAME the new machine gets the name and the precedence ID of the former one.`,
		Example: `  kith peers replace charlie delta --ip 10.0.0.4 --port 6000
  kith peers replace charlie --ip 10.0.0.4 --port 6000`,
		Args: cobra.RangeArgs(1, 2),
	}, false, replacePeer)
}

// addsPeer completes a command whose last argument names a new peer. edit also gets the first
// argument.
func (a *app) addsPeer(cmd *cobra.Command, create bool, edit func(list *peers.Peers, first string, p *peers.Peer, force bool) error) *cobra.Command {
	var ef editFlags
	var peer peers.Peer
	f := cmd.Flags()
	f.StringVar(&peer.IPAddr, "ip", "", "IP `address` of the peer")
	numberFlag(f, &peer.Port, "port", "message `port` of the peer")
	numberFlag(f, &peer.PID, "pid", "precedence ID of the peer, a `number` (default: one more than the largest)")
	numberFlag(f, &peer.ControlPort, "control-port", "control `port` of the peer (default: port+1000)")
	f.StringVar(&peer.Hostname, "hostname", "", "host `name` of its machine, by which a node finds itself in the list")
	f.StringVar(&peer.Domain, "domain", "", "domain `name` of the peer")
	f.StringVar(&peer.Zone, "zone", "", "availability `zone` of the peer")
	f.StringVar(&peer.Description, "description", "", "a `text` for people")
	ef.add(f)
	a.agentFlags(f)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		peer.Name = args[len(args)-1]
		if err := checkAddress(&peer, ef.force); err != nil {
			return usageError(err)
		}
		return a.editPeers(cmd.Context(), ef, create, func(list *peers.Peers) error { return edit(list, args[0], &peer, ef.force) })
	}
	return cmd
}

// replacePeer replaces a peer by a copy of p.
func replacePeer(list *peers.Peers, former string, p *peers.Peer, force bool) error {
	old, err := list.Get(former)
	if err != nil {
		return unknownPeer(err, list)
	}
	if p.PID == 0 && p.Name == former {
		p.PID = old.PID
	}
	setPID(list, p) // before former is removed: a new name with its PID would count as a rename
	if err := list.Remove(former); err != nil {
		return err
	}
	return addPeer(list, p, force)
}

// unknownPeer adds the names of the list to ErrNotFound.
func unknownPeer(err error, list *peers.Peers) error {
	if errors.Is(err, peers.ErrNotFound) {
		return fmt.Errorf("%w; the list has %s", err, peerNames(list))
	}
	return err
}

// checkAddress checks the flags that make up the address of a peer. It moves a host name from --ip to
// --hostname.
func checkAddress(p *peers.Peer, force bool) error {
	if p.Port == 0 {
		return errors.New("--port is missing: the message port, 1 to 65535")
	}
	if _, err := netip.ParseAddr(p.IPAddr); err != nil && p.IPAddr != "" {
		if strings.Trim(p.IPAddr, "0123456789.") == "" || strings.Contains(p.IPAddr, ":") { // not a host name
			return fmt.Errorf("--ip: %q is not an IP address; an example is 10.0.0.1", p.IPAddr)
		}
		if p.Hostname == "" {
			p.Hostname, p.IPAddr = p.IPAddr, ""
		}
	}
	if p.Control() == 0 && !force {
		return fmt.Errorf("--port %d is too large for a control port 1000 above it: give --control-port; nothing was written", p.Port)
	}
	if p.Host() == "" {
		return errors.New("an address is missing: give --ip, --domain or --hostname")
	}
	return nil
}

// addPeer adds a copy of p to the list. Without a PID, p gets the next one.
func addPeer(list *peers.Peers, p *peers.Peer, force bool) error {
	setPID(list, p)
	err := list.Add(p)
	if errors.Is(err, peers.ErrExists) {
		return fmt.Errorf("%w; remove it first, or edit the file", err)
	}
	if _, invalid := errors.AsType[*peers.InvalidError](err); invalid && force {
		list.Peers = append(list.Peers, p.Clone())
		return nil
	}
	return err
}

// setPID gives p the PID after the largest, unless it has one.
func setPID(list *peers.Peers, p *peers.Peer) {
	if p.PID == 0 {
		for _, other := range list.Sorted() {
			p.PID = other.PID
		}
		p.PID++
	}
}

func (a *app) peersRemoveCommand() *cobra.Command {
	var ef editFlags
	cmd := &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm"},
		Short:   "remove a peer from the list of the cluster",
		Long: `Removes a peer from the peers file, which is replaced atomically, and from the list of
the whole cluster, if an agent on this machine uses the file. It chooses between the file
and the cluster as kith peers add does.

The node of that peer first drains: it hands its work over, and finishes what is running,
for as long as its own stop would. The command shows what it waits for. Then the node
takes part no more: stop it afterwards. An interrupt cancels the removal from the cluster.

--force does not wait for running work, and also writes a list with faults. Without it the
last peer cannot be removed, because an empty list is a fault.`,
		Example: `  kith peers remove bravo
  kith peers remove bravo --api 10.0.0.1:2033 --token-file token
  kith peers remove bravo --file test/peers.json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.editPeers(cmd.Context(), ef, false, func(list *peers.Peers) error {
				if len(list.Peers) == 1 && list.Peers[0].Name == args[0] && !ef.force {
					return &exitError{exitInvalid, fmt.Errorf("%s is the last peer; an empty list is only written with --force", args[0])}
				}
				return unknownPeer(list.Remove(args[0]), list)
			})
		},
	}
	ef.add(cmd.Flags())
	cmd.Flags().Lookup("force").Usage = "do not wait for the node's work, and write the list even if it has faults"
	a.agentFlags(cmd.Flags())
	return cmd
}

// peerNames returns the names of a list for an error, the first ones of a long list.
func peerNames(list *peers.Peers) string {
	const most = 10
	var names []string
	for _, p := range list.Sorted() {
		names = append(names, p.Name)
	}
	switch n := len(names); {
	case n == 0:
		return "no peers"
	case n > most:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), n-most)
	}
	return strings.Join(names, ", ")
}

// editPeers changes the list of peers with edit, in the file and in the cluster of an agent that uses it, and prints the changes.
func (a *app) editPeers(ctx context.Context, ef editFlags, create bool, edit func(*peers.Peers) error) error {
	var local locate.Local
	found := ef.file
	if found == "" {
		local = a.localFiles("")
		found = local.File.Path
		if err := local.FileErr; err != nil && !errors.Is(err, fs.ErrNotExist) && a.api == "" && a.node == "" {
			return withHint(err)
		}
	}

	agent, err := a.localAgent(ctx, found)
	if err != nil {
		return err
	}
	defer agent.close()
	if agent != nil {
		agent.confirm, agent.force = ef.confirm, ef.force
	}

	if ef.file == "" && a.meansCluster(agent, found) {
		return a.editCluster(ctx, agent, edit)
	}

	var elsewhere string
	if ef.file == "" {
		elsewhere = listElsewhere(agent, local)
	}
	if elsewhere != "" && local.FileErr != nil && !create {
		return fmt.Errorf("%w\n%s", local.FileErr, elsewhere)
	}

	path, err := a.editPath(ef.file, create)
	if err != nil {
		return err
	}

	// The file may be outdated, and is about to be copied. So it gets the cluster's list with the edit.
	inFile, before, after := edit, (*peers.Peers)(nil), (*peers.Peers)(nil)
	if agent.uses(path) {
		err := a.awaitCount(ctx, agent, path)
		if err == nil {
			before, after, err = agent.try(ctx, edit)
		} else if !ef.force {
			return fmt.Errorf("%w; nothing was written", err)
		}
		switch {
		case err == nil && before != nil:
			inFile = func(list *peers.Peers) error {
				*list = *peerlist.Rewrite(list, agent.withoutLeaving(after, list))
				return nil
			}
		case err != nil && !errors.Is(err, peers.ErrNotFound) && !ef.force && ctx.Err() == nil:
			return fmt.Errorf("the cluster does not accept this: %w; nothing was written", err)
		}
	}
	done, err := editFile(ctx, path, fileOptions{create: create, force: ef.force}, inFile)
	if (errors.Is(err, peers.ErrNotFound) || done.same) && agent.uses(path) { // the file may be ahead of the cluster
		return a.editCluster(ctx, agent, edit)
	}
	if err != nil && elsewhere != "" {
		return fmt.Errorf("%w\n%s", err, elsewhere)
	}
	if err != nil {
		return err
	}

	var later error
	if agent.uses(path) {
		changes := done.diffJSON
		if before != nil {
			changes = newDiffJSON(before.Diff(after))
		}
		done.Cluster, later = agent.apply(ctx, changes)
	}
	err = a.print(done, func() {
		a.printEdited(done)
		switch {
		case later != nil: // reported below
		case done.Cluster != nil && agent.status.Dir == "" && done.Cluster.Peers > 1:
			a.note("%s keeps its state in memory, as a cluster of one: restart it to apply the list", agent.status.Name)
		case done.Cluster != nil:
			a.noteCluster(agent, done.Cluster)
		default:
			a.note("%s", a.whoApplies(path))
			if elsewhere != "" {
				a.note("but %s", elsewhere)
			}
		}
	})
	if err == nil && later != nil {
		err = &exitError{exitUnhealthy, fmt.Errorf("the cluster has not applied this yet: %w", later)}
	}
	return err
}

func (a *app) printEdited(done edited) {
	a.printDiff(peers.Diff(done.diffJSON))
	a.note("%s %s", either(done.same, "no change of", either(done.Created, "created", "wrote")), done.Path)
}

// fileOptions say what editFile accepts.
type fileOptions struct {
	create  bool // a file that does not exist
	replace bool // a file that cannot be parsed, which then counts as empty
	force   bool // a result with faults
}

// editFile changes a peers file.
func editFile(ctx context.Context, path string, o fileOptions, edit func(*peers.Peers) error) (done edited, err error) {
	if ctx.Err() != nil {
		return done, fmt.Errorf("%w; nothing was written", context.Cause(ctx))
	}
	if !o.create { // do not create its directory either
		if _, err := peers.LoadFrom(path); errors.Is(err, fs.ErrNotExist) {
			return done, err
		}
	}
	locked, err := safefile.LockDir(ctx, filepath.Dir(path))
	if err != nil {
		return done, err
	}
	defer locked.Close()

	before, err := peers.LoadFrom(path)
	_, invalid := errors.AsType[*peers.InvalidError](err)
	created := o.create && errors.Is(err, fs.ErrNotExist)
	replaced := o.replace && (invalid || errors.Is(err, peers.ErrTooLarge))
	if created || replaced {
		before, err = &peers.Peers{Info: map[string]any{}}, nil
	}
	if err != nil {
		return done, err
	}
	after := before.Clone()
	if err := edit(after); err != nil {
		return done, withPath(path, err)
	}
	if err := after.Validate(); err != nil && !o.force {
		return done, fmt.Errorf("%w\nnothing was written; correct this, or write the list with --force", withPath(path, err))
	}
	same := !created && !replaced && sameJSON(before, after)
	if !same {
		err = after.Dump(path)
	}
	return edited{Path: path, Created: created, diffJSON: newDiffJSON(before.Diff(after)), same: same}, err
}

// sameJSON reports whether the files of two lists would be equal.
func sameJSON(a, b *peers.Peers) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// editPath returns the file to edit. If there is none and one may be created, that is $PEERS_PATH or
// peers.json in the working directory.
func (a *app) editPath(file string, create bool) (string, error) {
	if file == "-" {
		return "", usageError(errors.New("standard input cannot be edited: name a file"))
	}
	if file != "" {
		return file, nil
	}

	local := a.localFiles("")
	if errors.Is(local.FileErr, fs.ErrNotExist) && create {
		return local.Places[0], nil
	}
	return local.File.Path, withHint(local.FileErr)
}
