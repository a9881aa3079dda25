package openstack

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/net/certfile"
)

// tls returns the configuration of connections to the cloud.
func (p profile) tls() (*tls.Config, error) {
	verify, err := p.boolean("verify", true)
	if err != nil {
		return nil, err
	}
	insecure, err := p.boolean("insecure", false)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{InsecureSkipVerify: insecure || !verify}

	var files certfile.Reader
	if p.has("cacert") {
		if config.RootCAs, err = p.roots(&files); err != nil {
			return nil, fmt.Errorf("%s: %w", describe("cacert"), withoutSecretPath(err))
		}
	}

	if p.has("cert") {
		pair, err := p.clientCertificate(&files)
		if e, ok := errors.AsType[*certfile.KeyError](err); ok {
			return nil, fmt.Errorf("%s: %w", describe("key"), withoutSecretPath(e.Err))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", describe("cert"), withoutSecretPath(err))
		}
		config.Certificates = []tls.Certificate{*pair}
	}
	return config, nil
}

// roots reads cacert.
func (p profile) roots(files *certfile.Reader) (*x509.CertPool, error) {
	path, err := p.path("cacert")
	if err != nil {
		return nil, err
	}
	return files.Roots(path)
}

// clientCertificate reads cert and key. If key is not set, the file named by cert holds both.
func (p profile) clientCertificate(files *certfile.Reader) (*tls.Certificate, error) {
	cert, err := p.path("cert")
	if err != nil {
		return nil, err
	}
	key, err := p.path("key")
	if err != nil {
		return nil, &certfile.KeyError{Err: err}
	}
	return files.Pair(cert, key)
}

// path returns a setting that names a file. It may begin with ~/.
func (p profile) path(name string) (string, error) {
	rest, ok := strings.CutPrefix(p[name], "~/")
	if !ok {
		return p[name], nil
	}

	home, err := os.UserHomeDir()
	return filepath.Join(home, rest), err
}

// boolean returns a setting that is true or false, in the spellings of YAML 1.1.
func (p profile) boolean(name string, fallback bool) (bool, error) {
	switch strings.ToLower(p[name]) {
	case "":
		return fallback, nil
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, errors.New(name + " must be true or false")
}
