package certfile

import (
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/textfile"
)

// marker finds the first and the last line of a block, also if their hyphens are damaged or the first
// line is cut off.
var marker = regexp.MustCompile(`\p{Pd}+ ?(?:BEGIN|END) [A-Z0-9 #.]*\p{Pd}{1,5}|-----B[A-Z ]*\n`)

// decode returns the text of a file as package pem needs it: without comments, and with each marker
// on a line of its own. That removes indentation, and separates files that cat has joined.
func decode(path string, data []byte) ([]byte, error) {
	// Text between the blocks, such as the names of issuers, may have any encoding.
	text, err := textfile.Decode(data)
	if err != nil && !errors.Is(err, textfile.ErrNotUTF8) {
		return nil, fmt.Errorf("%s is not in PEM format: convert it with openssl", path)
	}

	var lines []byte
	for _, line := range textfile.Lines(text) {
		if line[0] != '#' {
			lines = append(append(lines, line...), '\n')
		}
	}

	markers := 0
	lines = marker.ReplaceAllFunc(lines, func(found []byte) []byte {
		markers++
		return fmt.Appendf(nil, "\n%s\n", found)
	})

	// Package pem skips a damaged block silently.
	if markers != 2*len(blocks(lines)) {
		return nil, fmt.Errorf("%s has a PEM block that is damaged or incomplete", path)
	}
	return lines, nil
}

func blocks(text []byte) (all []*pem.Block) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, block)
	}
	return all
}

// certificates returns the certificates in a decoded text, at least one. It refuses unknown blocks,
// which may be certificates that TLS would ignore.
//
// With areRoots, it omits a certificate that is intact, but that package x509 rejects, as Go's own
// pool does. The bundles of some distributions have such an old root.
func certificates(path string, text []byte, areRoots bool) (all []*x509.Certificate, err error) {
	var number int
	var rejected error
	for _, block := range blocks(text) {
		switch kind := block.Type[strings.LastIndexByte(block.Type, ' ')+1:]; {
		case block.Type == "CERTIFICATE":
			number++
			c, err := x509.ParseCertificate(block.Bytes)
			if err == nil {
				all = append(all, c)
				continue
			}

			rejected = fmt.Errorf("%s: certificate %d: %w", path, number, err)
			if !areRoots || !isIntact(block.Bytes) {
				return nil, rejected
			}
		case !slices.Contains([]string{"KEY", "PARAMETERS", "REQUEST", "CRL"}, kind):
			return nil, fmt.Errorf("%s: a PEM block of the type %.40s is not supported", path, block.Type)
		}
	}

	if len(all) == 0 {
		return nil, cmp.Or(rejected, fmt.Errorf("%s contains no certificate in PEM format", path))
	}
	return all, nil
}

// isIntact reports whether der has the outer structure of a certificate.
func isIntact(der []byte) bool {
	var certificate struct {
		Content, Algorithm asn1.RawValue
		Signature          asn1.BitString
	}
	rest, err := asn1.Unmarshal(der, &certificate)
	return err == nil && len(rest) == 0
}
