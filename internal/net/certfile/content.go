package certfile

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// file is the content of a PEM file.
type file struct {
	path        string
	certs, keys []block
	revocations int      // the line of a revocation list, 0 without one
	others      []string // the labels of blocks that TLS has no use for
}

// add sorts a block by its label.
func (f *file) add(b block) error {
	switch b.label {
	case "CERTIFICATE", "X509 CERTIFICATE":
		f.certs = append(f.certs, b)
	case "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "DSA PRIVATE KEY", "ENCRYPTED PRIVATE KEY", "OPENSSH PRIVATE KEY":
		f.keys = append(f.keys, b)
	case "X509 CRL":
		f.revocations = b.line
	case "EC PARAMETERS", "DH PARAMETERS", "PUBLIC KEY", "RSA PUBLIC KEY", "CERTIFICATE REQUEST", "NEW CERTIFICATE REQUEST":
		f.others = append(f.others, b.label)
	case "TRUSTED CERTIFICATE":
		return errors.New("a TRUSTED CERTIFICATE has settings that only OpenSSL applies; convert it with openssl x509 -in FILE")
	case "PKCS7", "CMS", "PKCS #7 SIGNED DATA":
		return errors.New("the PEM block is PKCS #7 (.p7b); " + convertPKCS7 + " -in FILE")
	default:
		return fmt.Errorf("a PEM block of the type %.40s is not supported", b.label)
	}
	return nil
}

// certificates returns all certificates, at least one.
func (f *file) certificates() ([]*x509.Certificate, error) {
	if len(f.certs) == 0 {
		return nil, f.missing("certificate")
	}

	all := make([]*x509.Certificate, len(f.certs))
	for i, b := range f.certs {
		der, err := b.decode()
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", f.path, b.line, err)
		}

		all[i], err = x509.ParseCertificate(der)
		if content, _ := sequenceContent(der); strings.HasPrefix(string(content), pkcs7Start) {
			err = errors.New("it is PKCS #7; " + convertPKCS7 + " -in FILE") // Windows labels it as a certificate
		}
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: the certificate is damaged or not supported: %w", f.path, b.line, err)
		}
	}
	return all, nil
}

// key returns the only private key.
func (f *file) key() (crypto.Signer, error) {
	if len(f.keys) == 0 {
		return nil, f.missing("private key")
	}

	b := f.keys[0]
	for _, other := range f.keys[1:] {
		if withoutSpace(other.body) != withoutSpace(b.body) {
			return nil, fmt.Errorf("%s has two private keys, in lines %d and %d: keep one", f.path, b.line, other.line)
		}
	}

	switch {
	case b.label == "ENCRYPTED PRIVATE KEY", strings.Contains(b.body, "DEK-Info:"):
		return nil, fmt.Errorf("the key in %s is encrypted: remove its passphrase, for example with openssl pkey", f.path)
	case b.label == "OPENSSH PRIVATE KEY":
		return nil, fmt.Errorf("the key in %s is for SSH: use the key of the certificate", f.path)
	}

	der, err := b.decode()
	if err != nil {
		return nil, fmt.Errorf("%s: line %d: %w", f.path, b.line, err)
	}
	key, err := parseKey(der)
	if err != nil {
		return nil, fmt.Errorf("%s: line %d: %w", f.path, b.line, err)
	}
	return key, nil
}

// missing returns the error for a file that lacks something. It says what the file has instead.
func (f *file) missing(what string) error {
	instead := ""
	switch {
	case len(f.certs) > 0:
		instead = ", only a certificate"
	case len(f.keys) > 0:
		instead = ", only a private key"
	case len(f.others) > 0:
		instead = ", only a block of the type " + f.others[0]
	}
	return fmt.Errorf("%s contains no %s in PEM format%s", f.path, what, instead)
}

// parseKey tries each encoding, because programs disagree about the labels.
func parseKey(der []byte) (crypto.Signer, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}

	key, _ := x509.ParsePKCS8PrivateKey(der)
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.New("the private key is damaged or not supported: use RSA, ECDSA with a named curve such as P-256, or Ed25519")
}

// indexOfKey returns the index of the first certificate for a key, or -1.
func indexOfKey(chain []*x509.Certificate, key crypto.Signer) int {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return slices.IndexFunc(chain, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
}
