package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/filewatch"
	"github.com/kith-go/kith/internal/net/certfile"
)

const (
	// certificateSettleTime is how long files that are written in place must stay the same. It also
	// covers the time between the new certificate and its key.
	certificateSettleTime = 2 * time.Second

	// expiryNotice is how long before its end a certificate is reported. For one with a short life
	// it is a sixth of that: tools renew when a third is left.
	expiryNotice = 14 * 24 * time.Hour
)

// tlsListener is a listener on which [Serve] speaks TLS.
type tlsListener struct {
	net.Listener
	config *tls.Config
}

// readCertificate returns nil if c has no certificate. Errors are of type *ConfigError.
func (c Config) readCertificate(files *certfile.Reader) (*tls.Certificate, error) {
	if c.CertFile == "" {
		return nil, nil
	}

	pair, err := files.Pair(c.CertFile, c.KeyFile)
	if _, ok := errors.AsType[*certfile.KeyError](err); ok {
		return nil, &ConfigError{"KeyFile", err}
	}
	if err != nil {
		return nil, &ConfigError{"CertFile", err}
	}
	return pair, nil
}

// checkCertificate reads the certificate unless that would drain a pipe, which is left to Start.
func (c Config) checkCertificate() error {
	if isPipe(c.CertFile) || isPipe(c.KeyFile) {
		return nil
	}
	_, err := c.readCertificate(new(certfile.Reader))
	return err
}

// chainOf returns the bytes that identify a pair: the key follows from them.
func chainOf(pair *tls.Certificate) []byte { return slices.Concat(pair.Certificate...) }

// certificate keeps the certificate of a server up to date.
type certificate struct {
	cfg   Config
	log   *slog.Logger
	files *certfile.Reader

	latest *tls.Certificate // that was read; only the goroutine of follow uses it

	mu    sync.Mutex       // guards the fields below
	valid *tls.Certificate // what the server presents
	err   error            // why the present content of the files is not usable
}

func (c *certificate) current() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.valid, c.err
}

func (c *certificate) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1", "h2"}, // in the order of preference; see acceptHTTP2
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			pair, _ := c.current()
			return pair, nil
		},
	}
}

// follow applies new content of the files. stop ends that, and waits for it.
func (c *certificate) follow(ctx context.Context) (stop func()) {
	first, _ := c.current()
	c.checkFiles()

	paths := slices.Compact([]string{c.cfg.CertFile, cmp.Or(c.cfg.KeyFile, c.cfg.CertFile)})
	if paths = slices.DeleteFunc(paths, isPipe); len(paths) == 0 {
		return func() {}
	}
	file := filewatch.File{
		Config: filewatch.Config{Paths: paths, FastPoll: time.Second},
		Read:   c.read,
		Known:  &filewatch.Content{Path: c.cfg.CertFile, Data: chainOf(first)},
		Settle: certificateSettleTime,
	}

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for content := range filewatch.Follow(ctx, file) {
			c.update(content.Err)
		}
	})

	return func() {
		cancel()
		running.Wait()
	}
}

// read reads both files as one content, so that a certificate is never used with a former key.
func (c *certificate) read() filewatch.Content {
	pair, err := c.files.Pair(c.cfg.CertFile, c.cfg.KeyFile)
	if err != nil {
		return filewatch.Content{Path: c.cfg.CertFile, Err: err}
	}

	c.latest = pair
	return filewatch.Content{Path: c.cfg.CertFile, Data: chainOf(pair)}
}

// update applies the result of the latest read.
func (c *certificate) update(err error) {
	former, _ := c.current()
	pair := c.latest
	if err != nil {
		pair = former
	}

	c.mu.Lock()
	c.valid, c.err = pair, err
	c.mu.Unlock()

	switch {
	case err != nil:
		c.log.Warn("the certificate is not usable; the former one stays in use", "file", c.cfg.CertFile, "error", err)
	case !bytes.Equal(chainOf(pair), chainOf(former)):
		c.log.Info("the certificate has changed", "file", c.cfg.CertFile, "expires", pair.Leaf.NotAfter)
		c.checkFiles()
	}
}

// checkFiles logs what is wrong with a certificate that is taken into use.
func (c *certificate) checkFiles() {
	path := cmp.Or(c.cfg.KeyFile, c.cfg.CertFile)
	if mode, ok := modeOf(path); ok && mode&0o007 != 0 { // a group, such as ssl-cert, is common
		c.log.Warn("all users can read the private key; use chmod 600", "file", path, "mode", mode.String())
	}
	for _, problem := range c.problems() {
		c.log.Warn("clients refuse the certificate", "problem", problem)
	}
}

// problems returns why clients refuse the certificate, or do not get the newest one.
func (c *certificate) problems() (all []string) {
	pair, err := c.current()
	if err != nil {
		all = append(all, "the certificate of the HTTP API is not usable; the former one stays in use: "+err.Error())
	}

	switch now := time.Now(); {
	case now.After(pair.Leaf.NotAfter):
		all = append(all, c.describe("has expired at", pair.Leaf.NotAfter, "renew it"))
	case now.Before(pair.Leaf.NotBefore):
		all = append(all, c.describe("is not valid before", pair.Leaf.NotBefore, "check the clock"))
	}
	return all
}

// warnings returns that the certificate expires soon.
func (c *certificate) warnings() []string {
	pair, _ := c.current()
	left, life := time.Until(pair.Leaf.NotAfter), pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore)
	if left < 0 || left > min(expiryNotice, life/6) {
		return nil
	}
	return []string{c.describe("expires at", pair.Leaf.NotAfter, "renew it")}
}

func (c *certificate) describe(what string, at time.Time, remedy string) string {
	return fmt.Sprintf("the certificate of the HTTP API, %s, %s %s: %s", c.cfg.CertFile, what, at.UTC().Format(time.RFC3339), remedy)
}
