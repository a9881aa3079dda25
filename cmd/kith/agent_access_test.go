package main

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

// TestAgentAccess: an agent with a cluster key serves the command line of its user, and over TCP only programs that can read its token.
func TestAgentAccess(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needSignals(t)
	for name, args := range map[string][]string{"default directory": nil, "named directory": {"--dir", "state/kith/alpha"}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writePeers(t, dir, "alpha")
			state := filepath.Join(dir, "state")
			start := func() (p *program, url string) {
				p = launchWith(t, dir, func(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, "STATE_DIRECTORY="+state) },
					append([]string{"agent", "--json", "--http", ports.Addr(t)}, args...)...)
				return p, p.ready(t).HTTP
			}
			p, url := start()
			own, stranger := map[string]string{"STATE_DIRECTORY": state}, map[string]string{"KITH_API": url}
			cliWith(t, "", own, "set", "k", "v").want(t, exitOK)
			cliWith(t, "", own, "get", "k", "--api", url).want(t, exitOK, "v")
			cliWith(t, "", stranger, "get", "k").want(t, exitFailed, "token")
			cliWith(t, "", stranger, "clear", "--yes").want(t, exitFailed, "token")
			cliWith(t, "", own, "get", "k").want(t, exitOK, "v")

			address, err := (&app{getenv: func(name string) string { return own[name] }}).agentAddress()
			if err != nil || address.api != url || !strings.HasPrefix(address.dial, "unix:"+state) {
				t.Errorf("the agent is at %+v, %v", address, err)
			}
			token := strings.TrimSpace(read(t, address.tokenFile))
			for _, file := range []string{address.tokenFile, strings.TrimPrefix(address.dial, "unix:")} {
				if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
					t.Errorf("%s: %v, %v", file, info, err)
				}
			}
			if code := get(t, url+"/data/k", ""); code != http.StatusUnauthorized {
				t.Errorf("without the token: %d", code)
			}
			if code := get(t, url+"/data/k", token); code != http.StatusOK {
				t.Errorf("with the token: %d", code)
			}

			p.signal(t, syscall.SIGTERM)
			p.wait(t)
			cliWith(t, "", own, "get", "k", "--api", url).want(t, exitUnreachable)
			if len(args) > 0 { // another user takes the address
				ln, err := net.Listen("tcp", strings.TrimPrefix(url, "http://"))
				if err != nil {
					t.Fatal(err)
				}
				stranger := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Revision", "1") })}
				go stranger.Serve(ln)
				cliWith(t, "", own, "get", "k", "--api", url).want(t, exitUnreachable)
				cliWith(t, "", own, "get", "k").want(t, exitUnreachable)
				stranger.Close()
			}
			_, url = start()
			if code := get(t, url+"/data/k", token); code != http.StatusUnauthorized {
				t.Errorf("with the token of the last run: %d", code)
			}
			cliWith(t, "", own, "status").want(t, exitOK)
		})
	}
}

func get(t *testing.T, url, token string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

// TestChooseAgent: a command without an address asks the agent at the default address, else the only one.
func TestChooseAgent(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0") // stands for the default address
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	defaultAddr := other.Addr().String()

	node := func(url string) ownNode {
		dir := t.TempDir()
		return ownNode{Home: dir, Socket: filepath.Join(dir, apidir.SocketFile), URL: url}
	}
	agents := make([]ownNode, 3)
	for i, url := range []string{"http://127.0.0.1:1", "http://127.0.0.1:2", "http://" + defaultAddr} {
		agents[i] = node(url)
		ln, err := httpapi.ListenSocket(t.Context(), agents[i].Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
	}
	gone, keyed := node("http://127.0.0.1:3"), node("http://127.0.0.1:4")
	keyed.SocketOnly = true
	sibling := func(o ownNode) ownNode { o.Peers = "/etc/kith/peers.json"; return o }
	secondary := func(o ownNode) ownNode { o.Secondary = true; return o }

	withTLS := secondary(agents[0])
	withTLS.URL = "https://" + defaultAddr
	crashed := keyed
	crashed.Home = filepath.Join(t.TempDir(), "run-1")
	if err := os.Mkdir(crashed.Home, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(crashed.Home, "lock"), "")
	write(t, filepath.Join(crashed.Home, "http.json"), "{}")

	for name, tt := range map[string]struct {
		all  []ownNode
		want string
		err  bool
	}{
		"one":             {[]ownNode{agents[0], gone}, agents[0].Home, false},
		"default address": {agents, agents[2].Home, false},
		"several":         {agents[:2], "", true},
		"none":            {nil, "", false},
		"none runs":       {[]ownNode{keyed}, keyed.Home, false}, // even if another program listens at the default address
		"several, gone":   {[]ownNode{keyed, gone}, "", true},

		"TLS at the default address":     {[]ownNode{withTLS}, agents[0].Home, false},
		"crashed without a directory":    {[]ownNode{crashed}, "", false},
		"several of one cluster":         {[]ownNode{sibling(agents[0]), sibling(agents[1])}, agents[0].Home, false},
		"beside a secondary one":         {[]ownNode{secondary(agents[0]), agents[1]}, agents[1].Home, false},
		"secondary, default answers":     {[]ownNode{secondary(agents[0])}, "", false},
		"secondary, a keyed one is down": {[]ownNode{secondary(agents[0]), keyed}, agents[0].Home, false},
	} {
		chosen, ok, err := chooseNode(tt.all, defaultAddr)
		if chosen.Home != tt.want || ok != (tt.want != "") || (err != nil) != tt.err {
			t.Errorf("%s: %+v, %v, %v", name, chosen, ok, err)
		}
	}
}

// TestKeyRotation checks the texts and the files of the three steps.
func TestKeyRotation(t *testing.T) {
	t.Chdir(t.TempDir())
	cli(t, "keygen", "--rotate").want(t, exitUsage, "--output")
	cli(t, "keygen", "--rotate", "-o", "key").want(t, exitFailed, "key")
	cli(t, "keygen", "-o", "key").want(t, exitOK)
	first := read(t, "key")
	for step, want := range []string{"accept a new key", "use the new key", "only the new key"} {
		cli(t, "keygen", "--rotate", "-o", "key").want(t, exitOK, want, "restart them")
		if lines := strings.Count(read(t, "key"), "\n"); lines != []int{2, 2, 1}[step] {
			t.Errorf("after step %d the file has %d lines", step+1, lines)
		}
	}
	if read(t, "key") == first {
		t.Error("the key has not changed")
	}
}
