package secret

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/storage/textfile"
)

// maxPEMFileSize limits a file with certificates or keys.
const maxPEMFileSize = 4 << 20

// LoadPEM returns the blocks of a PEM file whose type ends with kind, "CERTIFICATE" or "PRIVATE
// KEY", as PEM text. The file may be in any form that package textfile accepts. It fails if there is
// no such block, or a damaged or encrypted one. Errors show neither the content, nor a path that
// may be a secret.
func LoadPEM(path, kind string) ([]byte, error) {
	if strings.Contains(path, "-----BEGIN") {
		return nil, fmt.Errorf("give the path of a file, not the %s itself", strings.ToLower(kind))
	}
	if err := CheckPath(path); err != nil {
		return nil, err
	}
	text, err := textfile.ReadFile(path, maxPEMFileSize)
	if err != nil {
		return nil, err
	}

	// Package pem wants each block at the beginning of a line, and skips the others silently.
	var rest []byte
	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		rest = append(append(rest, bytes.Trim(line, " \t\ufeff")...), '\n')
	}
	begun := bytes.Count(rest, []byte("-----BEGIN"))

	var found []byte
	for ; begun > 0; begun-- {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil, fmt.Errorf("%s has a PEM block that is damaged or incomplete", path)
		}
		if !strings.HasSuffix(block.Type, kind) {
			continue
		}
		if strings.HasPrefix(block.Type, "ENCRYPTED") || block.Headers["DEK-Info"] != "" {
			return nil, fmt.Errorf("the key in %s is encrypted: remove its passphrase, for example with openssl pkey", path)
		}
		found = append(found, pem.EncodeToMemory(block)...)
	}

	if found == nil {
		return nil, fmt.Errorf("%s contains no %s in PEM format", path, strings.ToLower(kind))
	}
	return found, nil
}
