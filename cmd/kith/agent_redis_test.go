package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// startRedis starts a server, which is killed at the end of the test.
func startRedis(t *testing.T, args ...string) {
	t.Helper()
	path := need.Program(t, "redis-server", "redis-server")
	process.Start(t, exec.Command(path, append(args, "--bind", "127.0.0.1", "--save", "", "--dir", t.TempDir())...))
}

// launchRedisAgent starts an agent with more flags and returns the address of its API.
func launchRedisAgent(t *testing.T, flags ...string) (*program, string) {
	t.Helper()
	agent := launch(t, t.TempDir(), append([]string{"agent", "--json", "--http", "127.0.0.1:0", "--name", "solo"}, flags...)...)
	return agent, agent.ready(t).HTTP
}

// awaitRedisProblem waits until status and doctor show a problem.
func awaitRedisProblem(t *testing.T, api, text string) {
	t.Helper()
	for _, command := range []string{"status", "doctor"} {
		wait.Until(t, command+" shows "+text, func() bool {
			r := cli(t, command, "--api", api)
			return r.code == exitUnhealthy && strings.Contains(strings.Join(strings.Fields(r.out), " "), text)
		})
	}
}

// TestAgentRedis starts an agent before its Redis server.
func TestAgentRedis(t *testing.T) {
	cli(t, "agent", "--redis", "127.0.0.1:6379").want(t, exitUsage, "redis://")
	port := fmt.Sprint(ports.Reserve(t))
	_, api := launchRedisAgent(t, "--redis", "redis://127.0.0.1:"+port)
	awaitRedisProblem(t, api, "functions cannot be called through Redis: ")

	startRedis(t, "--port", port)
	wait.Until(t, "the agent is healthy", func() bool { return cli(t, "status", "--api", api).code == exitOK })
}

// TestAgentRedisSettings: status and doctor show an eviction policy and a user without channels.
func TestAgentRedisSettings(t *testing.T) {
	port := fmt.Sprint(ports.Reserve(t))
	startRedis(t, strings.Fields("--port "+port+" --maxmemory 1gb --maxmemory-policy allkeys-lru --user kith on >hunter2 ~* resetchannels +@all")...)
	agent, api := launchRedisAgent(t, "--redis", "redis://kith:hunter2@127.0.0.1:"+port, "--log-level", "debug")
	awaitRedisProblem(t, api, "its eviction policy is allkeys-lru")

	client := exec.Command("redis-cli", "-p", port, "-n", "1")
	client.Stdin = strings.NewReader("SET CERBAS-REQUEST-0000000001 '{\"func\":\"sum\"}'\nRPUSH CERBAS-QUEUE 1\n")
	process.Run(t, client)
	awaitRedisProblem(t, api, "give the user the access list")

	if log := agent.err.String(); strings.Contains(log, "hunter2") {
		t.Error(log)
	}
}

// writeCertificate writes a self-signed certificate for redis.test and its key.
func writeCertificate(t *testing.T, certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "redis.test"},
		DNSNames:              []string{"redis.test"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}

	for path, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: certificate}, keyFile: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestAgentRedisTLS: Redis refuses a client certificate until its files are replaced.
func TestAgentRedisTLS(t *testing.T) {
	dir, port := t.TempDir(), fmt.Sprint(ports.Reserve(t))
	file := func(name string) string { return filepath.Join(dir, name) }
	writeCertificate(t, file("ca.crt"), file("ca.key"))
	writeCertificate(t, file("client.crt"), file("client.key"))
	url := "rediss://127.0.0.1:" + port

	for want, flags := range map[string][]string{
		"need --redis":               {"--redis-ca-file", file("ca.crt")},
		"does not begin with rediss": {"--redis", "redis://127.0.0.1:" + port, "--redis-ca-file", file("ca.crt")},
		"contains no certificate":    {"--redis", url, "--redis-ca-file", file("ca.key")},
		"needs --redis-cert-file":    {"--redis", url, "--redis-key-file", file("ca.key")},
		"no such file":               {"--redis", url, "--redis-cert-file", file("missing.crt")},
		"does not match":             {"--redis", url, "--redis-cert-file", file("client.crt"), "--redis-key-file", file("ca.key")},
	} {
		cli(t, append([]string{"agent"}, flags...)...).want(t, exitUsage, want)
	}

	key, err := os.ReadFile(file("client.key"))
	if err != nil {
		t.Fatal(err)
	}
	r := cli(t, "agent", "--redis", url, "--redis-cert-file", file("client.crt"), "--redis-key-file="+string(key))
	if r.code != exitUsage || strings.Contains(r.err, strings.Split(string(key), "\n")[1]) {
		t.Errorf("the key in the place of its file: %+v", r)
	}

	startRedis(t, "--port", "0", "--tls-port", port, "--tls-cert-file", file("ca.crt"), "--tls-key-file", file("ca.key"), "--tls-ca-cert-file", file("ca.crt"))
	_, api := launchRedisAgent(t, "--redis", url, "--redis-server-name", "redis.test",
		"--redis-ca-file", file("ca.crt"), "--redis-cert-file", file("client.crt"), "--redis-key-file", file("client.key"))
	awaitRedisProblem(t, api, "valid client certificate")

	for _, extension := range []string{".crt", ".key"} {
		if err := os.Rename(file("ca"+extension), file("client"+extension)); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the agent is healthy", func() bool { return cli(t, "status", "--api", api).code == exitOK })
}
