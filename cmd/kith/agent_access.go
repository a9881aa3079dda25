package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/internal/storage/statedir"
)

// Files in the state directory of an agent, with which programs of the same user find its API.
const (
	socketFile = "http.sock"  // grants all rights
	urlFile    = "http.url"   // of the API over TCP, empty if there is none; and socketOnly, if the agent requires a token there
	tokenFile  = "http.token" // for that, if the node has a cluster key
)

// socketOnly is the second line of an urlFile if the command line must use the socket, also while the agent is down: any user of the machine
// can take its address then, and could answer.
const socketOnly = "\nsocket only"

// apiAccess is what an agent offers to programs of its user.
type apiAccess struct {
	socket net.Listener // nil if there is none
	memory string       // the directory of a node that has none, else ""
}

// openAccess creates the files in the state directory, and sets the token in opts that the API requires. address is the URL of the API over TCP,
// "" if there is none. With open, no token is required.
func openAccess(ctx context.Context, s kith.Status, address string, open bool, opts *httpapi.Options) (*apiAccess, error) {
	if opts.Token == "" && opts.ReadToken == "" && !open && s.Encrypted {
		opts.Local = true // only the user's own programs find the token
	}
	if open && s.Encrypted && address != "" {
		opts.Logger.Warn("every user of this machine can read and change everything through the HTTP API (--http-open)", "address", address)
	}
	a, dir := new(apiAccess), s.Dir
	makeToken := opts.Token == "" && (opts.Local || opts.ReadToken != "")
	if dir == "" && makeToken { // a cluster of one in memory
		parent, err := statedir.Parent(os.Geteuid())
		if err == nil {
			err = os.MkdirAll(parent, 0o700)
		}
		if err == nil {
			dir, err = os.MkdirTemp(parent, "memory-")
		}
		if err != nil {
			return nil, fmt.Errorf("this node has a cluster key, so the HTTP API needs a token, and there is no directory for it: %w; use --dir, --http-token-file or --http-open", err)
		}
		a.memory = dir
	}
	if dir == "" {
		return a, nil
	}
	path := func(name string) string { return filepath.Join(dir, name) }
	os.Remove(path(tokenFile)) // of the last run: another program may have received it at this node's address since then
	var err error
	if a.socket, err = httpapi.ListenSocket(ctx, path(socketFile)); err != nil {
		opts.Logger.Warn("there is no unix socket for the command line", "error", err)
	} else if opts.Token != "" || makeToken {
		address += socketOnly
	}
	err = safefile.Replace(path(urlFile), []byte(address+"\n"), 0o600)
	if err == nil && makeToken {
		opts.Token = rand.Text()
		err = safefile.Replace(path(tokenFile), []byte(opts.Token+"\n"), 0o600)
	}
	if err != nil {
		a.close()
		return nil, fmt.Errorf("the HTTP API: %w", err)
	}
	return a, nil
}

// agentTokens reads the files of --http-token-file and --http-read-token-file. A token is "" without its file.
func agentTokens(path, readPath string, log *slog.Logger) (token, readOnly string, err error) {
	if token, err = agentToken(path, log); err != nil {
		return "", "", fmt.Errorf("--http-token-file: %w", err)
	}
	if readOnly, err = agentToken(readPath, log); err != nil {
		return "", "", fmt.Errorf("--http-read-token-file: %w", err)
	}

	if token != "" && token == readOnly {
		return "", "", errors.New("--http-token-file and --http-read-token-file hold the same token, so readers could write: " +
			"give each its own, or omit --http-read-token-file")
	}
	return token, readOnly, nil
}

func agentToken(path string, log *slog.Logger) (string, error) {
	if path == "" {
		return "", nil
	}

	token, err := readToken(path)
	if err != nil {
		return "", err
	}

	if info, err := os.Stat(path); err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 {
		log.Warn("other users can read the token file; use chmod 600", "file", path, "mode", info.Mode().Perm().String())
	}
	if quote := token[0]; (quote == '"' || quote == '\'') && token[len(token)-1] == quote {
		log.Warn("the quotes in the token file are part of the token", "file", path)
	}
	return token, nil
}

// listeners returns ln, which may be nil, and the socket.
func (a *apiAccess) listeners(ln net.Listener) (all []net.Listener) {
	if ln != nil {
		all = append(all, ln)
	}
	if a.socket != nil {
		all = append(all, a.socket)
	}
	return all
}

func (a *apiAccess) close() {
	if a.socket != nil {
		a.socket.Close()
	}
	os.RemoveAll(a.memory)
}

// ownAgent is an agent of this user that runs, or has run, on this machine.
type ownAgent struct {
	dir, url   string
	socketOnly bool
}

func (o ownAgent) socket() string { return filepath.Join(o.dir, socketFile) }

// runs reports whether the agent accepts connections.
func (o ownAgent) runs() bool { return answers("unix", o.socket()) }

func answers(network, address string) bool {
	conn, err := net.Dial(network, address)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// ownAgents returns the agents whose state directories are where agents keep them by default.
func (a *app) ownAgents() (all []ownAgent) {
	parents := append(filepath.SplitList(a.getenv("STATE_DIRECTORY")), "/var/lib/kith")
	if state := a.getenv("XDG_STATE_HOME"); state != "" && os.Geteuid() != 0 {
		parents = append(parents, filepath.Join(state, "kith"))
	} else if home := a.getenv("HOME"); home != "" && os.Geteuid() != 0 {
		parents = append(parents, filepath.Join(home, ".local", "state", "kith"))
	}
	for _, parent := range parents {
		if parent == "" || len(all) > 0 {
			continue
		}
		for _, pattern := range []string{urlFile, "*/" + urlFile, "*/*/" + urlFile} {
			found, _ := fs.Glob(os.DirFS(parent), pattern) // the pattern is valid
			for _, name := range found {
				path := filepath.Join(parent, filepath.FromSlash(name))
				if text, err := os.ReadFile(path); err == nil {
					url, only := strings.CutSuffix(strings.TrimRight(string(text), "\n"), socketOnly)
					all = append(all, ownAgent{filepath.Dir(path), url, only})
				}
			}
		}
	}
	return all
}

// chooseAgent returns the agent that a command asks if the user names none: one that runs at the default address, else the only one. ok is false if
// there is none.
func chooseAgent(all []ownAgent) (chosen ownAgent, ok bool, err error) {
	var running []ownAgent
	for _, o := range all {
		if o.runs() {
			running = append(running, o)
		}
	}
	none := len(running) == 0
	only := slices.ContainsFunc(all, func(o ownAgent) bool { return o.socketOnly })
	if none && (only || !answers("tcp", httpapi.DefaultAddr)) {
		running = all // one may start soon
	}
	var addresses []string
	for _, o := range running {
		if o.url == "http://"+httpapi.DefaultAddr {
			return o, true, nil
		}
		address := o.url
		if address == "" {
			address = "unix:" + o.socket()
		}
		addresses = append(addresses, address)
	}
	switch {
	case len(running) == 1:
		return running[0], true, nil
	case none && !only:
		return chosen, false, nil
	}
	return chosen, false, usageError(errors.New("this user has several agents on this machine: choose one with --api or $KITH_API: " + strings.Join(addresses, ", ")))
}
