package openstack

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/storage/textfile"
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

	if p.has("cacert") {
		pem, err := p.readPEM("cacert")
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s: no certificate in %s", describe("cacert"), p["cacert"])
		}
	}

	if p.has("cert") {
		certificate, err := p.clientCertificate()
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

// clientCertificate reads cert and key. Without key, the file of cert holds both.
func (p profile) clientCertificate() (tls.Certificate, error) {
	cert, err := p.readPEM("cert")
	key := cert
	if err == nil && p.has("key") {
		key, err = p.readPEM("key")
	}
	if err != nil {
		return tls.Certificate{}, err
	}

	certificate, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return certificate, fmt.Errorf("%s and %s: %w", describe("cert"), describe("key"), err)
	}
	return certificate, nil
}

// readPEM reads the file that a setting names. Its path may begin with ~/.
func (p profile) readPEM(name string) ([]byte, error) {
	path := p[name]
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", describe(name), err)
		}
		path = filepath.Join(home, rest)
	}

	// Text between certificates, such as the names of their issuers, may have any encoding.
	text, err := textfile.ReadFile(path, maxFileSize)
	if err != nil && !errors.Is(err, textfile.ErrNotUTF8) {
		return nil, fmt.Errorf("%s: %w", describe(name), withoutSecretPath(err))
	}
	return text, nil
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
