package docs

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestForwardingPage runs the guide's program, and kills its leader.
func TestForwardingPage(t *testing.T) {
	long.Test(t)
	dir, program := t.TempDir(), build(t, firstBlock(t, "docs/forwarding.md", "go", "package "))
	writeReadmePeers(t, dir)

	replicas, addrs := make(map[string]*log), make(map[string]string)
	for _, name := range []string{"alpha", "bravo", "charlie"} {
		addrs[name] = ports.Addr(t)
		replicas[name] = start(t, dir, []string{"STATE_DIRECTORY=" + filepath.Join(dir, "state"), "PEERS_PATH="}, program, name, addrs[name])
	}

	for range 2 {
		var leader string
		wait.NoError(t, func() error {
			leader = ""
			for _, addr := range addrs {
				reply, err := http.Get("http://" + addr + "/hello/ann")
				if err != nil {
					return err
				}
				body, _ := io.ReadAll(reply.Body)
				reply.Body.Close()

				name, ok := strings.CutSuffix(string(body), " greets ann\n")
				if !ok || leader != "" && name != leader {
					return fmt.Errorf("%s answers %q", addr, body)
				}
				leader = name
			}
			return nil
		})
		replicas[leader].Kill()
		delete(addrs, leader)
	}
}
