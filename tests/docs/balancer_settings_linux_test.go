package docs

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
)

// The tests in this file check that the manual's balancers override no setting of their user.

// serveLocally serves h until the test ends, and returns its port.
func serveLocally(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return fmt.Sprint(server.Listener.Addr().(*net.TCPAddr).Port)
}

// oneReplica serves the size of each request's body. It returns the replacements that make it all
// replicas of a configuration.
func oneReplica(t *testing.T, health http.Handler) []string {
	return asAllReplicas(t, health, func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, size)
	})
}

// asAllReplicas is oneReplica for any handler.
func asAllReplicas(t *testing.T, health http.Handler, h http.HandlerFunc) []string {
	const host = "127.0.0.1"
	return []string{"10.0.0.1", host, "10.0.0.2", host, "10.0.0.3", host, "8080", serveLocally(t, h), "2034", serveLocally(t, health)}
}

func awaitStatus(t *testing.T, site string, want int) {
	t.Helper()
	wait.Until(t, fmt.Sprint(site, " answers ", want), func() bool {
		reply, err := browser.Get(site)
		return err == nil && reply.Body.Close() == nil && reply.StatusCode == want
	})
}

// TestHAProxyFallsBackOnlyWithoutMajority: a program that says that it is not ready gets no requests,
// even if all replicas say so.
func TestHAProxyFallsBackOnlyWithoutMajority(t *testing.T) {
	long.Costly(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})
	node := cluster.Node("alpha")
	wait.NoError(t, func() error { return node.CheckReady(t.Context()) })
	local := strings.NewReplacer(append(oneReplica(t, httpapi.Health(node)), "fall 3 rise 2", "fall 1 rise 1")...)
	loading := func() error { return errors.New("loading") }

	loaded := node.RequireForReady("cache", loading)
	haproxy, site := startHAProxy(t, local, "")
	awaitStatus(t, site, http.StatusServiceUnavailable)

	// A ready replica also passes the second check, so there is no gap when it loses the majority.
	before := len(haproxy.Stderr.String())
	loaded()
	awaitOK(t, site)
	wait.Until(t, "the fallback is up", func() bool { return strings.Contains(haproxy.Stderr.String()[before:], "shop_fallback/alpha is UP") })

	loaded = node.RequireForReady("cache", loading)
	awaitStatus(t, site, http.StatusServiceUnavailable)
	cluster.Kill("bravo")
	cluster.Kill("charlie")
	loaded() // the survivor cannot become ready
	awaitOK(t, site)
}

// TestHAProxySparesOtherServices: the servers of later sections have no port for the replicas' checks.
func TestHAProxySparesOtherServices(t *testing.T) {
	long.Costly(t)
	blog := ports.Addr(t)
	other := fmt.Sprintf("listen blog\n bind %s\n server one 127.0.0.1:%s\n", blog, serveLocally(t, http.NotFoundHandler()))
	closed := fmt.Sprint(ports.Reserve(t))

	// haproxy makes its first checks in the order of the file.
	last := "backend last\n server one 127.0.0.1:" + closed + " check\n"
	haproxy, _ := startHAProxy(t, strings.NewReplacer("10.0.0.", "127.0.0.", "8080", closed, "2034", closed), other+last)
	wait.Until(t, "haproxy has checked all servers", func() bool { return haproxy.contains("Server last/one is DOWN") })

	if code, body := get(t, "http://"+blog, ""); code != http.StatusNotFound {
		t.Errorf("the other service answers %d %s", code, body)
	}
}

// TestNginxKeepsLimitForUploads sets a generous limit in each of the usual places.
func TestNginxKeepsLimitForUploads(t *testing.T) {
	long.Costly(t)
	const limit, size = "client_max_body_size 50m;", 20_000_000
	for place, edited := range map[string]string{
		"server {":     limit + "server {", // in the http block
		"location / {": "location / {" + limit,
	} {
		ready := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		site := startNginx(t, strings.NewReplacer(append(oneReplica(t, ready), place, edited)...))
		awaitOK(t, site)
		checkUpload(t, site, size)
	}
}
