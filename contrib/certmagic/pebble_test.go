package kithcertmagic_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
)

// pebble is Let's Encrypt's CA for tests, on loopback.
type pebble struct {
	server           *httptest.Server
	roots            *x509.CertPool // of the certificates that it issues
	accounts, orders atomic.Int32
}

// startPebble starts a CA that sends the requests of its HTTP challenges to site.
func startPebble(t *testing.T, site http.Handler) *pebble {
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_VA_ALWAYS_VALID", "0")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	t.Setenv("PEBBLE_AUTHZREUSE", "0")

	port80 := httptest.NewServer(site)
	t.Cleanup(port80.Close)

	logger, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	authority := ca.New(logger, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {}})
	validator := va.New(logger, port80.Listener.Addr().(*net.TCPAddr).Port, 0, false, startDNS(t), store)
	frontEnd := wfe.New(logger, store, validator, authority, []string{"pebble.test"}, false, false, 0, 0)
	handler := frontEnd.Handler()

	p := &pebble{roots: x509.NewCertPool()}
	p.roots.AddCert(authority.GetRootCert(0).Cert)
	p.server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/sign-me-up":
			p.accounts.Add(1)
		case "/order-plz":
			p.orders.Add(1)
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(p.server.Close)
	return p
}

// startDNS returns the address of a DNS server for which every name is 127.0.0.1.
func startDNS(t *testing.T) string {
	listener, err := net.Listen("tcp", loopback(0))
	must(t, err)

	answer := func(w dns.ResponseWriter, request *dns.Msg) {
		reply := new(dns.Msg).SetReply(request)
		if q := request.Question[0]; q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = w.WriteMsg(reply)
	}

	var serving sync.WaitGroup
	serving.Go(func() { _ = dns.ActivateAndServe(listener, nil, dns.HandlerFunc(answer)) })
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	return listener.Addr().String()
}

// serial returns the serial number of the verified certificate with which a replica serves its site.
func (p *pebble) serial(t *testing.T, r *replica) (serial string) {
	t.Helper()
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: p.roots, ServerName: "www.example.test"},
		DisableKeepAlives: true,
		ForceAttemptHTTP2: true,
	}}

	wait.Until(t, r.Name+" serves HTTPS", func() bool {
		response, err := client.Get("https://" + loopback(r.HTTPS))
		if err != nil {
			return false
		}
		defer response.Body.Close()

		serial = response.TLS.PeerCertificates[0].SerialNumber.String()
		body, _ := io.ReadAll(response.Body)
		return string(body) == r.Name
	})
	return serial
}

// Three replicas start at the same time. Challenges always reach one that does not order.
func TestPebble(t *testing.T) {
	long.Test(t)
	t.Run("one order", func(t *testing.T) { testPebble(t, false) })
	t.Run("the ordering replica is killed", func(t *testing.T) { testPebble(t, true) })
}

func testPebble(t *testing.T, kill bool) {
	names := kithtest.Names(3)
	c := kithtest.Start(t, 3, kithtest.Options{Absent: names}) // for its ports and its key

	var replicas []*replica
	for _, name := range names {
		replicas = append(replicas, &replica{
			Name: name, Key: c.Key(), Dir: t.TempDir(), Peers: c.Peers(),
			HTTP: int(ports.Reserve(t)), HTTPS: int(ports.Reserve(t)),
		})
	}

	// The first challenge waits for the test.
	challenged, begin := context.WithCancel(t.Context())
	proceeding, proceed := context.WithCancel(t.Context())
	defer begin()
	defer proceed()

	p := startPebble(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begin()
		<-proceeding.Done()

		idle := slices.IndexFunc(replicas, func(r *replica) bool { return !r.hasOrdered() })
		if idle < 0 {
			http.Error(w, "all replicas have ordered", http.StatusServiceUnavailable)
			return
		}
		target := &url.URL{Scheme: "http", Host: loopback(replicas[idle].HTTP)}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))

	var processes []*exec.Cmd
	for _, r := range replicas {
		r.Directory, r.Root = p.server.URL+wfe.DirectoryPath, p.server.Certificate().Raw
		processes = append(processes, r.start(t))
	}

	wait.Until(t, "the CA sends a challenge", func() bool { return challenged.Err() != nil })
	for _, r := range replicas {
		wait.Until(t, r.Name+" answers challenges", func() bool { return answersHTTP(r) })
	}

	ordering := slices.IndexFunc(replicas, (*replica).hasOrdered)
	wantOrders := int32(1)
	if kill {
		must(t, processes[ordering].Process.Kill())
		_ = processes[ordering].Wait()
		wantOrders++
	}
	proceed()

	var serials []string
	for i, r := range replicas {
		if !kill || i != ordering {
			serials = append(serials, p.serial(t, r))
		}
	}
	if kill { // it returns, and orders nothing
		replicas[ordering].start(t)
		serials = append(serials, p.serial(t, replicas[ordering]))
	}

	if len(slices.Compact(slices.Clone(serials))) != 1 {
		t.Errorf("the replicas serve the certificates %s", strings.Join(serials, ", "))
	}
	if accounts, orders := p.accounts.Load(), p.orders.Load(); accounts != 1 || orders != wantOrders {
		t.Errorf("%d accounts and %d orders, want 1 and %d", accounts, orders, wantOrders)
	}
}

func answersHTTP(r *replica) bool {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + loopback(r.HTTP))
	if err == nil {
		response.Body.Close()
	}
	return err == nil
}
