package kithcertmagic_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	kithcertmagic "github.com/kith-go/kith/contrib/certmagic"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// slowCA is an issuer without a network. Its first order waits until finish is closed. The serial
// number of a certificate is that of its order.
type slowCA struct {
	orders        atomic.Int64
	begun, finish chan struct{}
}

func (*slowCA) IssuerKey() string { return "ca" }

func (ca *slowCA) Issue(_ context.Context, csr *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	order := ca.orders.Add(1)
	if order == 1 {
		close(ca.begun)
		<-ca.finish
	}

	template := &x509.Certificate{
		SerialNumber: big.NewInt(order),
		DNSNames:     csr.DNSNames,
		NotBefore:    time.Now(),
		NotAfter:     time.Now().AddDate(0, 3, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, csr.PublicKey, ed25519.NewKeyFromSeed(secret(9)))
	return &certmagic.IssuedCertificate{Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})}, err
}

func newMagic(t *testing.T, s certmagic.Storage, ca certmagic.Issuer) (magic *certmagic.Config) {
	cache := certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return magic, nil },
		Logger:           zap.NewNop(),
	})
	t.Cleanup(cache.Stop)

	return certmagic.New(cache, certmagic.Config{
		Storage: s,
		Issuers: []certmagic.Issuer{ca},
		OCSP:    certmagic.OCSPConfig{DisableStapling: true},
		Logger:  zap.NewNop(),
	})
}

// alpha is cut off during its order, and gets its certificate after bravo has stored another one.
func TestLateOrderIsNotStored(t *testing.T) {
	for name, tt := range map[string]struct {
		obtain    func(*certmagic.Config, context.Context, string) error
		domain    string
		wantError bool
	}{
		"foreground": {(*certmagic.Config).ObtainCertSync, "bücher.test", true}, // its files have the name in ASCII
		"background": {(*certmagic.Config).ObtainCertAsync, "a.test", false},    // its next attempt finds bravo's
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
				ctx, domain := t.Context(), tt.domain
				ca := &slowCA{begun: make(chan struct{}), finish: make(chan struct{})}
				first, second := newMagic(t, alpha, ca), newMagic(t, bravo, ca)

				late := make(chan error)
				go func() { late <- tt.obtain(first, ctx, domain) }()
				<-ca.begun
				c.Partition([]string{"alpha"})
				must(t, second.ObtainCertSync(ctx, domain))
				c.Heal()
				close(ca.finish)

				err := <-late // certmagic does not wrap the cause
				if (err != nil) != tt.wantError || err != nil && !strings.Contains(err.Error(), kithcertmagic.ErrLockLost.Error()) {
					t.Errorf("the late order has ended with %v", err)
				}

				cert, err := first.CacheManagedCertificate(ctx, domain) // checks that the key matches
				must(t, err)
				if serial, orders := cert.Leaf.SerialNumber.Int64(), ca.orders.Load(); serial != 2 || orders != 2 {
					t.Errorf("the certificate is that of order %d of %d, want 2 of 2", serial, orders)
				}
				wantTryLock(t, bravo, "issue_cert_"+domain, true)
			})
		})
	}
}

func TestReplicasThatCannotReadOrderNothing(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, _ *kithcertmagic.Storage) {
		ctx, domains := t.Context(), []string{"a.test"}
		ca := &slowCA{begun: make(chan struct{}), finish: make(chan struct{})}
		close(ca.finish)
		magic := newMagic(t, alpha, ca)
		must(t, magic.ManageSync(ctx, domains))

		// certmagic does not wrap the cause.
		err := newMagic(t, open(t, c.Node("bravo"), keyring(t, secret(2))), ca).ManageSync(ctx, domains)
		if err == nil || !strings.Contains(err.Error(), kv.ErrUnknownEncryptionKey.Error()) {
			t.Errorf("with another secret: %v", err)
		}

		c.Partition([]string{"alpha"})
		time.Sleep(10 * time.Second)
		if _, err := magic.GetCertificateWithContext(ctx, &tls.ClientHelloInfo{ServerName: domains[0]}); err != nil {
			t.Errorf("without a majority: %v", err)
		}
		c.Heal()

		if orders := ca.orders.Load(); orders != 1 {
			t.Errorf("%d orders, want 1", orders)
		}
	})
}

// For a certificate that is due for renewal, the handshake itself reads the storage.
func TestHandshakeWithoutMajority(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, _ *kithcertmagic.Storage) {
		ca := &slowCA{begun: make(chan struct{}), finish: make(chan struct{})}
		close(ca.finish)
		magic := newMagic(t, alpha, ca)
		must(t, magic.ManageSync(t.Context(), []string{"a.test"}))
		magic.RenewalWindowRatio = 1
		magic.OnDemand = &certmagic.OnDemandConfig{DecisionFunc: func(context.Context, string) error { return nil }}

		c.Partition([]string{"alpha"})
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		conn, _ := net.Pipe()
		if _, err := magic.GetCertificateWithContext(ctx, &tls.ClientHelloInfo{ServerName: "a.test", Conn: conn}); err != nil || ctx.Err() != nil {
			t.Errorf("the handshake has ended with %v, and its context with %v", err, ctx.Err())
		}
		if _, err := alpha.Load(ctx, siteKey); err != nil {
			t.Fatal(err)
		}
		if _, err := alpha.Load(t.Context(), "missing"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a file that the node lacks: %v", err)
		}

		c.Heal()
		c.Await("the renewal", func() bool { return ca.orders.Load() > 1 })
		time.Sleep(time.Second)
	})
}

// certmagic closes the listener of a challenge only if the deletion of its token succeeds.
func TestChallengeEndsAfterLostLock(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx, token := t.Context(), "acme/ca/challenge_tokens/a.test.json"
		must(t, alpha.Lock(ctx, orderLock))
		c.Partition([]string{"alpha"})
		must(t, bravo.Lock(ctx, orderLock))
		must(t, bravo.Store(ctx, token, []byte("bravo")))
		c.Heal()

		must(t, alpha.Delete(ctx, token))
		wantContent(t, bravo, token, "bravo")
	})
}
