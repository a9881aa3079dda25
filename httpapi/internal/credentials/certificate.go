package credentials

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/filewatch"
	"github.com/kith-go/kith/internal/net/certfile"
)

const (
	// certificateSettleTime is how long files that are written in place must stay the same. It also
	// covers the time between the new certificate and its key.
	certificateSettleTime = 2 * time.Second

	// expiryNotice is how long before its expiry a certificate is reported. For a short-lived
	// certificate, the time is a sixth of its lifetime, because tools renew when a third is left.
	expiryNotice = 14 * 24 * time.Hour
)

// chainOf returns the bytes that identify a pair. The certificates are enough, because they determine
// the key.
func chainOf(pair *tls.Certificate) []byte { return slices.Concat(pair.Certificate...) }

// Certificate keeps the certificate of a server up to date. It is safe for concurrent use.
type Certificate struct {
	certFile, keyFile string
	log               *slog.Logger
	files             *certfile.Reader

	latest *tls.Certificate // the last pair that was read; only the goroutine of Follow uses it

	mu    sync.Mutex       // guards the fields below
	valid *tls.Certificate // the pair that the server uses
	err   error            // why the present content of the files is not usable
}

// ReadCertificate reads a certificate and its key, which is in the same file if keyFile is "".
func ReadCertificate(certFile, keyFile string) (*Certificate, error) {
	files := new(certfile.Reader)
	pair, err := files.Pair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	return &Certificate{certFile: certFile, keyFile: keyFile, files: files, valid: pair}, nil
}

// IsKeyError reports whether an error of [ReadCertificate] is about the key.
func IsKeyError(err error) bool {
	_, ok := errors.AsType[*certfile.KeyError](err)
	return ok
}

// Pair returns the certificate and key that the server uses.
func (c *Certificate) Pair() *tls.Certificate {
	pair, _ := c.current()
	return pair
}

func (c *Certificate) current() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.valid, c.err
}

// Follow applies new content of the files. Call it once. The function stop ends the watch, and waits
// until it has ended.
func (c *Certificate) Follow(ctx context.Context, log *slog.Logger) (stop func()) {
	c.log = log
	first, _ := c.current()
	c.checkFiles()

	paths := slices.Compact([]string{c.certFile, cmp.Or(c.keyFile, c.certFile)})
	if paths = slices.DeleteFunc(paths, IsPipe); len(paths) == 0 {
		return func() {}
	}
	file := filewatch.File{
		Paths: paths, FastPoll: time.Second,
		Read:   c.read,
		Known:  &filewatch.Content{Path: c.certFile, Data: chainOf(first)},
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
func (c *Certificate) read() filewatch.Content {
	pair, err := c.files.Pair(c.certFile, c.keyFile)
	if err != nil {
		return filewatch.Content{Path: c.certFile, Err: err}
	}

	c.latest = pair
	return filewatch.Content{Path: c.certFile, Data: chainOf(pair)}
}

// update applies the result of the latest read.
func (c *Certificate) update(err error) {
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
		c.log.Warn("the certificate is not usable; the former one stays in use", "file", c.certFile, "error", err)
	case !bytes.Equal(chainOf(pair), chainOf(former)):
		c.log.Info("the certificate has changed", "file", c.certFile, "expires", pair.Leaf.NotAfter)
		c.checkFiles()
	}
}

// checkFiles logs the problems of a certificate when the server begins to use it.
func (c *Certificate) checkFiles() {
	path := cmp.Or(c.keyFile, c.certFile)
	if mode, ok := modeOf(path); ok && mode&0o007 != 0 { // a group, such as ssl-cert, is common
		c.log.Warn("all users can read the private key; use chmod 600", "file", path, "mode", mode.String())
	}
	for _, problem := range c.Problems() {
		c.log.Warn("clients refuse the certificate", "problem", problem)
	}
}

// Problems returns why clients refuse the certificate, or do not get the newest one.
func (c *Certificate) Problems() (all []string) {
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

// Warnings returns a warning if the certificate expires soon.
func (c *Certificate) Warnings() []string {
	pair, _ := c.current()
	left, life := time.Until(pair.Leaf.NotAfter), pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore)
	if left < 0 || left > min(expiryNotice, life/6) {
		return nil
	}
	return []string{c.describe("expires at", pair.Leaf.NotAfter, "renew it")}
}

func (c *Certificate) describe(what string, at time.Time, remedy string) string {
	return fmt.Sprintf("the certificate of the HTTP API, %s, %s %s: %s", c.certFile, what, at.UTC().Format(time.RFC3339), remedy)
}
