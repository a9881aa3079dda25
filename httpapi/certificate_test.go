package httpapi_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/certs"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

func nextMonth() time.Time { return time.Now().AddDate(0, 1, 0) }

// withCertificate returns a Config with a new certificate, and without a token.
func withCertificate(t *testing.T, until time.Time) httpapi.Config {
	dir := t.TempDir()
	cert, key := certs.New(t, until)
	return httpapi.Config{
		Open:     true,
		CertFile: replace(t, filepath.Join(dir, "tls.crt"), cert, 0o644),
		KeyFile:  replace(t, filepath.Join(dir, "tls.key"), key, 0o600),
	}
}

func TestTLS(t *testing.T) {
	p, cfg := newProgram(t, kith.Config{}), withCertificate(t, nextMonth())
	secure, plain := p.start(t, cfg), p.start(t, httpapi.Config{Open: true})
	host, trust := strings.TrimPrefix(secure.URL(), "https://"), client.WithCAFile(cfg.CertFile)

	if err := errors.Join(write(t, secure.URL(), trust), write(t, host, trust), write(t, "unix:"+secure.Socket(), trust)); err != nil {
		t.Error(err)
	}

	expiredCfg := withCertificate(t, time.Now().Add(-time.Hour))
	expired := p.start(t, expiredCfg)
	if !p.hasProblem("has expired at") {
		t.Errorf("the problems are %q", p.Status().Problems)
	}

	for _, tt := range []struct {
		err   error
		tls   bool
		words string
	}{
		{write(t, secure.URL()), true, "--ca-file"},
		{write(t, strings.Replace(secure.URL(), "127.0.0.1", "localhost", 1), trust), true, "that the certificate has"},
		{write(t, expired.URL(), client.WithCAFile(expiredCfg.CertFile)), true, "renew the certificate"},
		{write(t, strings.Replace(plain.URL(), "http:", "https:", 1)), true, "does not speak TLS"},
		{write(t, strings.Replace(plain.URL(), "http:", "https:", 1), trust), true, "does not speak TLS"},
		{write(t, host), false, "use an address with https://"},
	} {
		if tt.err == nil {
			t.Errorf("no error, want %q", tt.words)
			continue
		}
		text := tt.err.Error()
		if errors.Is(tt.err, client.ErrTLS) != tt.tls || !strings.Contains(text, tt.words) || strings.Contains(text, "is the node running") {
			t.Errorf("%v, want %q", tt.err, tt.words)
		}
		if kith.OutcomeOf(tt.err) != kith.NotDone {
			t.Errorf("%v: the outcome is %v", tt.err, kith.OutcomeOf(tt.err))
		}
	}
}

func TestCertificateChanges(t *testing.T) {
	long.Test(t)
	p, cfg := newProgram(t, kith.Config{}), withCertificate(t, time.Now().Add(time.Hour))
	s := p.start(t, cfg)
	if !p.warns(t, "expires at") {
		t.Error("no warning an hour before the end")
	}

	first, _ := os.ReadFile(cfg.CertFile)
	ca := replace(t, "ca.crt", string(first), 0o644)
	c, err := client.New(s.URL(), "", client.WithCAFile(ca))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	connect := func() error {
		c.Close()
		_, err := c.Status(t.Context())
		return err
	}

	cert, key := certs.New(t, nextMonth())
	replace(t, cfg.CertFile, cert, 0o644)
	wait.Until(t, "the key is reported not to match", func() bool { return p.hasProblem("does not match") })
	if err := connect(); err != nil {
		t.Errorf("with half of the new pair: %v", err)
	}

	replace(t, cfg.KeyFile, key, 0o600)
	wait.Until(t, "the server has the new certificate", func() bool { return errors.Is(connect(), client.ErrTLS) })
	replace(t, ca, cert, 0o644)
	if err := connect(); err != nil || !p.Status().Healthy() || p.warns(t, "expires at") {
		t.Errorf("with the new authority: %v, problems %q", err, p.Status().Problems)
	}
}
