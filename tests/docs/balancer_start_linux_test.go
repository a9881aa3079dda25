package docs

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/certs"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
)

// balancerConfig returns the manual's configuration of a balancer, with a certificate in dir.
func balancerConfig(t *testing.T, balancer, dir string, local *strings.Replacer) string {
	cert, key := certs.New(t, time.Now().AddDate(0, 1, 0))
	config := local.Replace(firstBlock(t, balancersPage, balancer, ""))
	return substitute(t, config, `/etc/ssl/private/shop\.pem`, save(t, dir, "shop.pem", cert+key))
}

// startHAProxy runs the configuration of the manual and more sections, and returns its process and URL.
func startHAProxy(t *testing.T, local *strings.Replacer, more string) (*log, string) {
	dir, addr := t.TempDir(), ports.Addr(t)
	config := substitute(t, balancerConfig(t, "haproxy", dir, local), `bind :443`, "bind "+addr)
	file := save(t, dir, "haproxy.cfg", config+more)
	return start(t, dir, nil, need.Program(t, "haproxy", "haproxy"), "-db", "-n", "200", "-f", file), "https://" + addr
}

// startTCPProxy runs the servers and checks of the manual's haproxy in TCP mode, and returns its URL.
func startTCPProxy(t *testing.T, local *strings.Replacer) string {
	dir, addr := t.TempDir(), ports.Addr(t)
	config := substitute(t, local.Replace(firstBlock(t, balancersPage, "haproxy", "")), `bind :443.*`, "bind "+addr)
	config = substitute(t, config, `mode http`, "mode tcp")
	config = substitute(t, config, `option forwardfor`, "")
	start(t, dir, nil, need.Program(t, "haproxy", "haproxy"), "-db", "-n", "200", "-f", save(t, dir, "haproxy.cfg", config))
	return "http://" + addr
}

// startNginx runs the configuration of the manual, and returns its URL.
func startNginx(t *testing.T, local *strings.Replacer) string {
	dir, addr := t.TempDir(), ports.Addr(t)
	config := substitute(t, balancerConfig(t, "nginx", dir, local), `listen 443`, "listen "+addr)
	for _, module := range []string{"client_body", "proxy", "fastcgi", "scgi", "uwsgi"} {
		config += module + "_temp_path temp;\n"
	}

	config = "daemon off; master_process off; pid pid; events {} http { access_log off;\n" + config + "}"
	start(t, dir, nil, need.Program(t, "nginx", "nginx"), "-p", dir, "-e", "stderr", "-c", save(t, dir, "nginx.conf", config))
	return "https://" + addr
}
