package redis

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// startSentinel starts a Sentinel with this configuration, which watches the primary "jobs".
func startSentinel(t *testing.T, primaryPort int, lines ...string) *server {
	t.Helper()
	s := newServer(t, int(ports.Reserve(t)), 0)
	config := fmt.Sprintf("port %d\nbind 127.0.0.1\ndir %q\nsentinel monitor jobs 127.0.0.1 %d 1\n%s\n",
		s.port, s.dir, primaryPort, strings.Join(lines, "\n"))

	path := filepath.Join(s.dir, "sentinel.conf")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	s.args = []string{path, "--sentinel"}
	s.start()
	t.Cleanup(s.stop)
	return s
}

// TestSentinelFailover: a delayed request survives the death of the primary, and the gateway serves
// the new one. The first Sentinel in the URL is down, and the servers need another user than the Sentinels.
func TestSentinelFailover(t *testing.T) {
	long.Test(t)
	t.Parallel()
	user := strings.Fields("--repl-diskless-sync-delay 0 --user kith on >data ~* &* +@all")
	primary := startRedis(t, user...)
	replica := startRedis(t, append(user, "--replicaof", "127.0.0.1", strconv.Itoa(primary.port))...)
	wait.Until(t, "the replica is in sync", func() bool { return strings.Contains(primary.Info(t.Context()).Val(), "state=online") })

	sentinel := startSentinel(t, primary.port,
		"sentinel down-after-milliseconds jobs 3000", "sentinel failover-timeout jobs 5000", "user watcher on >watch &* +@all")
	url := fmt.Sprintf("redis://watcher:watch@127.0.0.1:%d/1?master_name=jobs&addr=%s&username=kith&password=data", int(ports.Reserve(t)), sentinel.addr())
	g, _ := startGateway(t, startNode(t), Options{URL: url})
	if got := primary.call(clientNames, `{"func":"text"}`); got != helloReply {
		t.Fatal(got)
	}

	channel := primary.push(clientNames, `{"func":"text","delay":3600000}`)
	wait.Until(t, "the replica has the request", func() bool { return replica.ZCard(t.Context(), delayedKey).Val() == 1 })
	wait.Until(t, "the Sentinel knows the replica", func() bool {
		return strings.Contains(fmt.Sprint(sentinel.Do(t.Context(), "SENTINEL", "REPLICAS", "jobs").Val()), "master-link-status ok")
	})
	primary.process.Kill()
	wait.Until(t, "the replica is promoted", func() bool { return strings.Contains(replica.Info(t.Context()).Val(), "role:master") })

	entry := replica.ZRange(t.Context(), delayedKey, 0, 0).Val()[0]
	replica.ZAdd(t.Context(), delayedKey, goredis.Z{Member: entry}) // ends its delay
	if got := replica.receive(channel); got != helloReply {
		t.Error(got)
	}
	awaitProblem(t, g, "")
}

func TestSentinelMistakes(t *testing.T) {
	t.Parallel()
	primary, node := startRedis(t), startNode(t)
	sentinel := startSentinel(t, primary.port)

	for url, want := range map[string]string{
		"redis://" + sentinel.addr():                                                     "add ?master_name=NAME",
		"redis://" + sentinel.addr() + "/0":                                              "add ?master_name=NAME",
		"redis://" + sentinel.addr() + "?master_name=other":                              "no Sentinel knows the master_name",
		"redis://" + primary.addr() + "?master_name=jobs":                                "must name a Sentinel",
		"redis://nobody:hunter2@" + sentinel.addr() + "?master_name=jobs":                "WRONGPASS",
		"redis://127.0.0.1:" + strconv.Itoa(int(ports.Reserve(t))) + "?master_name=jobs": "connection refused",
	} {
		g, stop := startGateway(t, node, Options{URL: url})
		awaitProblem(t, g, want)
		stop()
	}
}

// newCertificate returns a self-signed certificate for 127.0.0.1, and a file with it and its key.
func newCertificate(t *testing.T) (tls.Certificate, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	template.Subject.CommonName = rand.Text()
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}

	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	path := filepath.Join(t.TempDir(), "pair.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		t.Fatal(err)
	}
	return pair, path
}

// TestClientCertificate uses a server and a Sentinel that require client certificates.
func TestClientCertificate(t *testing.T) {
	t.Parallel()
	own, path := newCertificate(t)
	foreign, _ := newCertificate(t)
	trusted := x509.NewCertPool()
	trusted.AddCert(own.Leaf)

	serverPort, sentinelPort := int(ports.Reserve(t)), int(ports.Reserve(t))
	s := startRedis(t, "--tls-port", strconv.Itoa(serverPort), "--tls-cert-file", path, "--tls-key-file", path, "--tls-ca-cert-file", path)
	startSentinel(t, serverPort, fmt.Sprintf("tls-replication yes\ntls-port %d\ntls-cert-file %[2]q\ntls-key-file %[2]q\ntls-ca-cert-file %[2]q", sentinelPort, path))
	direct := fmt.Sprintf("rediss://127.0.0.1:%d", serverPort)
	valid := &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{own}}
	node := startNode(t)

	for _, tc := range []struct {
		name, url string
		config    *tls.Config
		problem   string
	}{
		{"valid", direct, valid, ""},
		{"through Sentinel", fmt.Sprintf("rediss://127.0.0.1:%d?master_name=jobs", sentinelPort), valid, ""},
		{"no certificate", direct, &tls.Config{RootCAs: trusted}, "client certificate"},
		{"foreign certificate", direct, &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{foreign}}, "client certificate"},
		{"unknown CA", direct, nil, "CA certificate"},
		{"wrong name", direct, &tls.Config{RootCAs: trusted, ServerName: "other"}, "wanted to match other"},
		{"no TLS", strings.Replace(direct, "rediss", "redis", 1), nil, "use rediss://"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			g, _ := startGateway(t, node, Options{URL: tc.url, TLS: tc.config})
			awaitProblem(t, g, tc.problem)
			if tc.problem != "" {
				return
			}
			if got := s.call(clientNames, `{"func":"text"}`); got != helloReply {
				t.Error(got)
			}
		})
	}
}
