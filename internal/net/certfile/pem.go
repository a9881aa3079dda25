package certfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/kith-go/kith/internal/storage/textfile"
)

// block is a part of a PEM file. Package pem is not used, because it skips damaged blocks silently.
type block struct {
	line  int // of its BEGIN, from 1
	label string
	body  string
}

var (
	// marker also finds mistyped markers, so that they are reported.
	marker      = regexp.MustCompile(`\p{Pd}{1,5} ?(BEGIN|END) ([A-Z][A-Z0-9 #]*?) ?\p{Pd}{1,5}`)
	commentLine = regexp.MustCompile(`(?m)^[ \t\x{feff}]*#.*$`)
)

// parse returns the content of a file.
func parse(path string, data []byte) (*file, error) {
	if format := binaryFormat(data); format != "" {
		return nil, fmt.Errorf("%s is not in PEM format: %s", path, format)
	}

	// Text between the blocks, such as the names of issuers, may have any encoding.
	text, err := textfile.Decode(data)
	if err != nil && !errors.Is(err, textfile.ErrNotUTF8) {
		return nil, textfile.WithPath(err, path)
	}

	blocks, err := split(string(commentLine.ReplaceAll(text, nil)))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(blocks) == 0 {
		if format := base64Format(string(text)); format != "" {
			return nil, fmt.Errorf("%s is not in PEM format: %s", path, format)
		}
	}

	f := &file{path: path}
	for _, b := range blocks {
		if err := f.add(b); err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", path, b.line, err)
		}
	}
	return f, nil
}

// split returns the blocks of a text.
func split(text string) (blocks []block, err error) {
	var open *block
	line, end := 1, 0

	for _, at := range marker.FindAllStringSubmatchIndex(text, -1) {
		before, word, label := text[end:at[0]], text[at[2]:at[3]], text[at[4]:at[5]]
		line, end = line+strings.Count(before, "\n"), at[1]

		switch {
		case text[at[0]:end] != "-----"+word+" "+label+"-----":
			return nil, fmt.Errorf("line %d is damaged: it must be -----%s %s-----, with five hyphens at each end", line, word, label)
		case open != nil && (word == "BEGIN" || label != open.label):
			return nil, incomplete(*open)
		case open != nil:
			open.body = before
			blocks, open = append(blocks, *open), nil
		case word == "END":
			return nil, fmt.Errorf("line %d ends a PEM block that is incomplete: it has no BEGIN line", line)
		case withoutSpace(before[strings.LastIndexByte(before, '\n')+1:]) != "":
			return nil, fmt.Errorf("line %d has text before -----BEGIN: remove it", line)
		default:
			open = &block{line: line, label: label}
		}
	}

	if open != nil {
		return nil, incomplete(*open)
	}
	if cut := strings.Index(text[end:], "-----B"); cut >= 0 {
		return nil, incomplete(block{line: line + strings.Count(text[end:end+cut], "\n")})
	}
	return blocks, nil
}

func incomplete(b block) error {
	return fmt.Errorf("line %d begins a PEM block that is incomplete: it has no matching END line", b.line)
}

// decode returns the bytes in a block.
func (b block) decode() ([]byte, error) {
	der, err := base64.StdEncoding.DecodeString(withoutSpace(b.body))
	switch {
	case err == nil:
		return der, nil
	case strings.Contains(b.body, `\n`):
		return nil, errors.New(`the PEM block has \n in place of line ends: replace them`)
	}
	return nil, errors.New("the PEM block is damaged or incomplete: it is not base64")
}

func withoutSpace(text string) string {
	isSpace := func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' }
	return strings.Join(strings.FieldsFunc(text, isSpace), "")
}

// base64Format describes a text without blocks that is base64 of a certificate or a key. It returns
// "" for other text.
func base64Format(text string) string {
	data, err := base64.StdEncoding.DecodeString(withoutSpace(text))
	switch {
	case err != nil:
		return ""
	case bytes.Contains(data, []byte("-----BEGIN")):
		return "it is encoded with base64, as in a Secret of Kubernetes; decode it with base64 -d"
	case binaryFormat(data) != "":
		return "it is base64 without the lines -----BEGIN and -----END"
	}
	return ""
}
