package main

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/ports"
)

// TestAgentHealth: --health serves the health and the metrics of an agent, and nothing else, also before the cluster is complete.
func TestAgentHealth(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	list := writePeers(t, dir, "alpha", "bravo", "charlie")
	health := ports.Addr(t)
	p := launch(t, dir, "agent", "--json", "--name", "alpha", "--peers", list, "--dir", filepath.Join(dir, "alpha"), "--http", "off", "--health", health)
	p.ready(t)
	for path, want := range map[string]string{
		"/livez": `200 OK {`, "/readyz": "503 Service Unavailable bravo", "/readyz?bootstrap=ok": "200 OK bravo",
		"/metrics": `200 OK kith_consensus_state{state="bootstrapping"} 1`, "/status": "404 Not Found ",
	} {
		resp, err := http.Get("http://" + health + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if text, found := strings.CutPrefix(want, resp.Status+" "); !found || !strings.Contains(string(body), text) {
			t.Errorf("%s: %s %s, want %s", path, resp.Status, body, want)
		}
	}
	if second, err := net.Listen("tcp", "127.0.0.2:0"); err == nil { // macOS has no such address
		second.Close()
		for range 256 { // of a stranger: as many as the port accepts in all
			conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", health)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
		}
		resp, err := (&http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{}}).Get("http://" + health + "/livez")
		if err != nil {
			t.Fatalf("while a stranger has connections: %v", err)
		}
		resp.Body.Close()
	}
	taken := launch(t, t.TempDir(), "agent", "--name", "solo", "--http", "off", "--health", health)
	if code := taken.wait(t); code != exitFailed || !strings.Contains(taken.err.String(), "kith: --health: ") {
		t.Errorf("with a port in use: code %d, %s", code, taken.err)
	}
}
