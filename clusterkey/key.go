// Package clusterkey has the cluster key and everything that is derived from it. Most programs do
// not need it: they pass the key's text in kith.Config.Key. It is for programs that use a message
// engine directly, or write one.
//
// A cluster has one key of 32 random bytes, and two while the key is changed. Only programs that
// have it can connect to the nodes. Each use has its own key, derived with HKDF-SHA256 (RFC 5869)
// and a purpose string, so that no use can weaken another:
//
//   - [Key.Gossip]: AES-256-GCM for gossip packets;
//   - [Key.TLS]: a certificate authority for TLS 1.3 in both directions on the
//     control port. The authority is the same on every node; leaf certificates
//     are minted in memory at start and never written down;
//   - [Key.CurveServer], [Key.CurveNode], [Key.CurveClient]: key pairs for CURVE on the message
//     port, for all nodes, for one node, and for an external program respectively.
package clusterkey

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/kith-go/kith/internal/base/textfile"
)

// Size is the length of a key in bytes.
const Size = 32

const (
	prefix  = "kith1-"
	sumSize = 4
)

// ErrMalformed marks text that is not a key.
var ErrMalformed = errors.New("secret: malformed key")

// Key is a cluster key. The zero Key is "no key": see [Key.IsZero].
//
// While a cluster changes its key, the Key of each node also has a second one, which the node
// accepts and does not use: see [Key.Rotate].
//
// It prints as a placeholder, also through fmt and slog, so that it does not appear in logs.
// [Key.Text] returns its text. A Key is immutable, and so safe for concurrent use.
type Key struct {
	b      [Size]byte
	second [Size]byte // zero if there is none
	former bool       // second is the previous key; otherwise it is the next key
}

// New returns a fresh random key.
func New() Key {
	var k Key
	rand.Read(k.b[:]) // never fails (crypto/rand)
	return k
}

// IsZero reports whether k is "no key".
func (k Key) IsZero() bool { return k == Key{} }

// All returns the key that the node uses and then, if there is one, the second key that it accepts.
func (k Key) All() []Key {
	all := []Key{{b: k.b}}
	if k.second != [Size]byte{} {
		all = append(all, Key{b: k.second})
	}
	return all
}

// Rotate returns the Key for the next step of a key rotation, and the number of that step. In step
// 1 the nodes accept a new key. In step 2 they use the new key and still accept the former key. In
// step 3 they accept only the new key. All nodes must finish a step before any node takes the next
// step.
func (k Key) Rotate() (next Key, step int) {
	switch {
	case k.second == [Size]byte{}:
		return Key{b: k.b, second: New().b}, 1
	case !k.former:
		return Key{b: k.second, second: k.b, former: true}, 2
	}
	return Key{b: k.b}, 3
}

// Words before the second key in a key file.
const (
	nextWord   = "next "
	formerWord = "former "
)

// Text returns the text of a key file: "kith1-" and 48 characters of unpadded URL-safe base64,
// which contain the key and four bytes of its SHA-256 sum, to detect mistakes. A second key is on a
// line of its own, after "next" or "former".
func (k Key) Text() string {
	text := encode(k.b)
	switch {
	case k.second == [Size]byte{}:
		return text
	case k.former:
		return text + "\n" + formerWord + encode(k.second)
	}
	return text + "\n" + nextWord + encode(k.second)
}

func encode(b [Size]byte) string {
	sum := sha256.Sum256(b[:])
	return prefix + base64.RawURLEncoding.EncodeToString(append(b[:], sum[:sumSize]...))
}

// String returns a placeholder.
func (k Key) String() string {
	if k.IsZero() {
		return "no key"
	}
	return "key(hidden)"
}

// GoString returns a placeholder, for %#v.
func (k Key) GoString() string { return "clusterkey.Key(" + k.String() + ")" }

// Format writes the placeholder for every verb, so that %x or %v of a struct around k cannot show
// it.
func (k Key) Format(f fmt.State, _ rune) { io.WriteString(f, k.String()) }

// LogValue returns the placeholder.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// Parse reads a key in the form of [Key.Text], in UTF-8 or UTF-16 and with any line ends. It
// ignores blank lines, lines that begin with "#", and space around a line. Errors match
// [ErrMalformed] and never show the text.
func Parse(text string) (Key, error) {
	lines, err := textfile.SecretLines([]byte(text))
	switch {
	case err != nil:
		return Key{}, fmt.Errorf("%w: %w", ErrMalformed, err)
	case len(lines) == 0:
		return Key{}, fmt.Errorf("%w: it is empty; `kith keygen` prints one", ErrMalformed)
	}

	k, err := parseOne(lines[0].Text)
	if err != nil {
		return Key{}, inLine(err, lines[0])
	}
	if len(lines) == 1 {
		return k, nil
	}

	second, isNext := strings.CutPrefix(lines[1].Text, nextWord)
	if !isNext {
		if second, k.former = strings.CutPrefix(second, formerWord); !k.former {
			err := fmt.Errorf("%w: its second line begins neither with %q nor with %q", ErrMalformed, nextWord, formerWord)
			return Key{}, inLine(err, lines[1])
		}
	}
	other, err := parseOne(textfile.Trim(second))
	if err != nil {
		return Key{}, inLine(fmt.Errorf("the second key: %w", err), lines[1])
	}
	if len(lines) > 2 {
		return Key{}, inLine(fmt.Errorf("%w: more text follows the second key", ErrMalformed), lines[2])
	}

	k.second = other.b
	return k, nil
}

// inLine adds the position to an error, unless that is the first line.
func inLine(err error, l textfile.Line) error {
	if l.Number == 1 {
		return err
	}
	return fmt.Errorf("%w, in line %d", err, l.Number)
}

func parseOne(text string) (Key, error) {
	switch {
	case textfile.Confusable(text) != "":
		return Key{}, fmt.Errorf("%w: it contains %s", ErrMalformed, textfile.Confusable(text))
	case !strings.HasPrefix(text, prefix) && strings.Contains(text, prefix):
		return Key{}, fmt.Errorf("%w: it does not begin with %q: remove the quotes or other text before that", ErrMalformed, prefix)
	case !strings.HasPrefix(text, prefix):
		return Key{}, fmt.Errorf("%w: it does not begin with %q; `kith keygen` prints one", ErrMalformed, prefix)
	case strings.ContainsAny(text, " \t"):
		return Key{}, fmt.Errorf("%w: it contains white space: write a comment on a line of its own", ErrMalformed)
	}

	raw, err := base64.RawURLEncoding.Strict().DecodeString(text[len(prefix):])
	if err != nil || len(raw) != Size+sumSize {
		return Key{}, fmt.Errorf("%w: %d characters after %q instead of 48 of A-Z a-z 0-9 - _: truncated or mistyped",
			ErrMalformed, len(text)-len(prefix), prefix)
	}
	k := Key{b: [Size]byte(raw[:Size])}
	if sum := sha256.Sum256(k.b[:]); string(sum[:sumSize]) != string(raw[Size:]) {
		return Key{}, fmt.Errorf("%w: wrong checksum: mistyped", ErrMalformed)
	}
	if k.IsZero() {
		return Key{}, fmt.Errorf("%w: all zero", ErrMalformed)
	}
	return k, nil
}

// derive returns n bytes for one purpose. Purposes contain a version.
func (k Key) derive(purpose string, n int) []byte {
	out, err := hkdf.Key(sha256.New, k.b[:], nil, "kith/"+purpose, n)
	if err != nil {
		panic("clusterkey: " + err.Error()) // only for lengths beyond 8160 bytes
	}
	return out
}

// Fingerprint returns a text that identifies k without revealing it.
func (k Key) Fingerprint() string { return fmt.Sprintf("%x", k.derive("fingerprint/v1", 8)) }

// Gossip returns the 32-byte AES key for gossip packets.
func (k Key) Gossip() []byte { return k.derive("gossip/v1", 32) }
