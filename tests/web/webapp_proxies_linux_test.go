package web

import (
	"bufio"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestWebappBehindPlainNginx uses an nginx that has only proxy_pass, and so buffers replies.
func TestWebappBehindPlainNginx(t *testing.T) {
	long.Costly(t)
	nginx := need.Program(t, "nginx", "nginx")
	w := startWebapp(t, buildWebapp(t))

	front := ports.Addr(t)
	config := "daemon off; master_process off; pid nginx.pid; events {}\nhttp { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path temp;\n"
	}
	config += fmt.Sprintf("server { listen %s; location / { proxy_pass http://%s; } } }\n", front, w.address(w.replicas[0]))
	process.Start(t, exec.Command(nginx, "-p", w.dir, "-e", "stderr", "-c", w.save("nginx.conf", config)))

	site := "http://" + front
	wait.NoError(t, func() error { _, err := http.Head(site); return err })
	session := signUp(t, site, "ann")

	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, site+"/api/events", nil)
	request.AddCookie(session)
	reply, err := anyCertificate.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()

	lines := bufio.NewScanner(reply.Body)
	awaitLine := func(text string) {
		t.Helper()
		for !strings.Contains(lines.Text(), text) {
			if !lines.Scan() {
				t.Fatalf("the stream has ended without %q: %v", text, lines.Err())
			}
		}
	}
	awaitLine("reload")
	if err := post(site+"/api/notes", session, "text", "through nginx"); err != nil {
		t.Fatal(err)
	}
	awaitLine("through nginx")
}
