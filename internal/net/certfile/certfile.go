// Package certfile reads the PEM files of TLS: certificates to trust, and a certificate with its key.
//
// A file may be in any form that package textfile accepts, and have comments between its blocks. A
// certificate or key that cannot be used is an error, and so is a file in another format. Errors
// show neither the content, nor a path that may be a secret.
package certfile

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/net/secret"
)

// maxFileSize limits a file, in bytes.
const maxFileSize = 4 << 20

// Reader reads files. Each call reads a regular file once, so it sees a renewed certificate. Only the
// first call reads a pipe, and blocks for up to five seconds. Later calls reuse the pipe's content.
//
// The zero value is ready for use. A Reader is safe for concurrent use after the first call for
// each path.
type Reader struct {
	mu    sync.Mutex
	pipes map[string][]byte // by path
}

// Roots returns the certificates in a file, as authorities to trust. It omits those that Go does not
// support, such as one with a negative serial number, unless no other remains.
func (r *Reader) Roots(path string) (*x509.CertPool, error) {
	text, err := r.read(path)
	if err != nil {
		return nil, err
	}
	if bytes.Contains(text, []byte("-----BEGIN X509 CRL-----")) {
		return nil, fmt.Errorf("%s: kith does not check revocation lists: remove the block X509 CRL", path)
	}
	all, err := certificates(path, text, true)
	if err != nil {
		return nil, err
	}

	roots := x509.NewCertPool()
	for _, c := range all {
		roots.AddCert(c)
	}
	return roots, nil
}

// Pair returns a certificate with its chain and its key; Leaf is set. An empty keyPath means
// certPath. Errors about the key are of type [*KeyError].
func (r *Reader) Pair(certPath, keyPath string) (*tls.Certificate, error) {
	certText, err := r.read(certPath)
	if err != nil {
		return nil, err
	}
	chain, err := certificates(certPath, certText, false)
	if err != nil {
		return nil, err
	}

	keyText := certText
	if keyPath = cmp.Or(keyPath, certPath); keyPath != certPath {
		if keyText, err = r.read(keyPath); err != nil {
			return nil, &KeyError{err}
		}
	}

	pair, err := tls.X509KeyPair(certText, keyText)
	if err != nil {
		return nil, &KeyError{fmt.Errorf("%s must contain the key of the first certificate in %s, without a passphrase: %w",
			keyPath, certPath, err)}
	}
	pair.Leaf = chain[0]
	return &pair, nil
}

// KeyError says why there is no usable private key in a file.
type KeyError struct {
	// Err is the cause.
	Err error
}

// Error returns the text of the cause.
func (e *KeyError) Error() string { return e.Err.Error() }

// Unwrap returns e.Err.
func (e *KeyError) Unwrap() error { return e.Err }

// read returns the decoded text of a file.
func (r *Reader) read(path string) ([]byte, error) {
	r.mu.Lock()
	data, known := r.pipes[path]
	r.mu.Unlock()
	if known {
		return decode(path, data)
	}

	data, pipe, err := readFile(path)
	if err != nil {
		return nil, err
	}

	if pipe {
		r.mu.Lock()
		if r.pipes == nil {
			r.pipes = make(map[string][]byte)
		}
		r.pipes[path] = data
		r.mu.Unlock()
	}
	return decode(path, data)
}

func readFile(path string) (data []byte, pipe bool, err error) {
	if strings.Contains(path, "-----BEGIN") {
		return nil, false, errors.New("give the path of a file, not the certificate or key itself")
	}
	if err := secret.CheckPath(path); err != nil {
		return nil, false, err
	}

	f, err := textfile.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, false, err
	}

	if data, err = textfile.ReadRaw(f, maxFileSize); err != nil {
		return nil, false, textfile.WithPath(err, path)
	}
	pipe = info.Mode().Type() == fs.ModeNamedPipe
	if pipe && len(data) == 0 {
		return nil, false, fmt.Errorf("%s is a pipe without a writer, or was read before: use a regular file", path)
	}
	return data, pipe, nil
}
