package client

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestDeadConnection: a socket filter drops all that the agent would receive, like a firewall.
func TestDeadConnection(t *testing.T) {
	long.Test(t)
	t.Parallel()

	var cases sync.WaitGroup
	defer cases.Wait()
	for _, secure := range []bool{false, true} {
		agent := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			if secure {
				conn = conn.(*tls.Conn).NetConn()
			}
			t.Cleanup(func() { conn.Close() })

			dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
			raw, _ := conn.(*net.TCPConn).SyscallConn()
			raw.Control(func(fd uintptr) {
				if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll); err != nil {
					t.Error(err)
				}
			})
		}))
		t.Cleanup(agent.Close)

		var options []Option
		if secure {
			agent.StartTLS()
			file := filepath.Join(t.TempDir(), "ca")
			os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: agent.Certificate().Raw}), 0o600)
			options = append(options, WithCAFile(file))
		} else {
			agent.Start()
		}
		c, err := New(agent.URL, "", options...)
		if err != nil {
			t.Fatal(err)
		}

		cases.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, _, err := c.do(ctx, request{path: "/watches/k", wait: true}); !isSilent(err) {
				t.Errorf("%s: %v", agent.URL, err)
			}
		})
	}
}
