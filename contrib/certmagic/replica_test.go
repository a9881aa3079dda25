package kithcertmagic_test

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/caddyserver/certmagic"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/peers"
)

// Replicas are processes, because certmagic shares the tokens of challenges within one process.

const replicaVariable = "KITH_TEST_REPLICA"

// replica is the configuration of a process that runs serve.
type replica struct {
	Name, Key, Dir string
	Peers          *peers.Peers
	HTTP, HTTPS    int    // ports on loopback
	Directory      string // the URL of the CA
	Root           []byte // the certificate of that URL
}

func TestMain(m *testing.M) {
	if config := os.Getenv(replicaVariable); config != "" {
		fmt.Fprintln(os.Stderr, runReplica(config))
		os.Exit(1)
	}
	m.Run()
}

// start starts the process, which ends with the test.
func (r *replica) start(t *testing.T) *exec.Cmd {
	config, err := json.Marshal(r)
	must(t, err)

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), replicaVariable+"="+string(config))
	cmd.Stderr = t.Output()
	_, err = cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd
}

// orderMark is the file that the replica creates before it orders.
func (r *replica) orderMark() string { return filepath.Join(r.Dir, "ordering") }

func (r *replica) hasOrdered() bool {
	_, err := os.Stat(r.orderMark())
	return err == nil
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func runReplica(config string) error {
	go func() { // also if the test crashes
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()

	var r replica
	if err := json.Unmarshal([]byte(config), &r); err != nil {
		return err
	}
	if err := r.useTestCA(); err != nil {
		return err
	}

	port80, err := net.Listen("tcp", loopback(r.HTTP))
	if err != nil {
		return err
	}
	port443, err := net.Listen("tcp", loopback(r.HTTPS))
	if err != nil {
		return err
	}

	ctx := context.Background()
	node, err := kith.Start(ctx, kith.Config{Name: r.Name, Key: r.Key, Peers: r.Peers, Dir: filepath.Join(r.Dir, "state")})
	if err != nil {
		return err
	}
	defer node.Close()
	if err := node.Ready(ctx); err != nil {
		return err
	}

	site := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, r.Name) })
	return serve(ctx, node, secret(1), port80, port443, site)
}

// useTestCA replaces the defaults of certmagic, so that it contacts only the CA of the test.
func (r *replica) useTestCA() error {
	root, err := x509.ParseCertificate(r.Root)
	if err != nil {
		return err
	}

	acme := &certmagic.DefaultACME
	acme.CA, acme.TestCA = r.Directory, r.Directory
	acme.Email, acme.Agreed = "admin@example.test", true
	acme.ListenHost, acme.AltHTTPPort, acme.DisableTLSALPNChallenge = "127.0.0.1", r.HTTP, true
	acme.TrustedRoots = x509.NewCertPool()
	acme.TrustedRoots.AddCert(root)
	acme.HTTPProxy = func(request *http.Request) (*url.URL, error) {
		if request.URL.Hostname() != "127.0.0.1" {
			return nil, fmt.Errorf("%s is not on loopback", request.URL)
		}
		return nil, nil
	}

	certmagic.Default.OCSP.DisableStapling = true
	certmagic.Default.OnEvent = func(_ context.Context, event string, _ map[string]any) error {
		if event != "cert_obtaining" {
			return nil
		}
		return os.WriteFile(r.orderMark(), nil, 0o600)
	}
	return nil
}
