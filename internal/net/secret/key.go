// Package secret holds the cluster key and everything that is derived from it.
//
// A cluster has one key of 32 random bytes, and for some time two while the key is changed. Only programs that have it can connect to the nodes. Each use has its own
// key, derived with HKDF-SHA256 (RFC 5869) and a purpose string, so that no use can weaken another:
//
//   - [Key.Gossip]: AES-256-GCM for gossip packets;
//   - [Key.TLS]: a certificate authority for TLS 1.3 in both directions on the
//     control port. The authority is the same on every node; leaf certificates
//     are minted in memory at start and never written down;
//   - [Key.CurveServer], [Key.CurveNode], [Key.CurveClient]: key pairs for CURVE
//     on the message port: of all nodes, of one node, of a program outside.
package secret

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"runtime"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/internal/storage/textfile"
)

// Size is the length of a key in bytes.
const Size = 32

const (
	prefix      = "kith1-"
	sumSize     = 4
	maxFileSize = 4 << 10
)

// ErrMalformed marks text that is not a key.
var ErrMalformed = errors.New("secret: malformed key")

// ErrExposed marks a key file that others may read; see [Load].
var ErrExposed = errors.New("secret: key file is readable by others")

// Key is a cluster key. The zero Key is "no key": see [Key.IsZero].
//
// While a cluster changes its key, the Key of each node also has a second one, which the node accepts and does not use: see
// [Key.Rotate].
//
// It prints as a placeholder, also through fmt and slog, so that it does not appear in logs.
// [Key.Text] returns its text.
type Key struct {
	b      [Size]byte
	second [Size]byte // zero if there is none
	former bool       // second was in use before b; otherwise it will be after it
}

// NewKey returns a fresh random key.
func NewKey() Key {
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

// Rotate returns the Key for the next step of a change of the cluster's key, and its number: with 1 the nodes accept a new key, with 2
// they use it and accept the former one, and with 3 they accept only the new one. All nodes must have taken one step before the first
// takes the next.
func (k Key) Rotate() (next Key, step int) {
	switch {
	case k.second == [Size]byte{}:
		return Key{b: k.b, second: NewKey().b}, 1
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

// Text returns the text of a key file: "kith1-" and 48 characters of unpadded URL-safe base64, which
// contain the key and four bytes of its SHA-256 sum, to detect mistakes. A second key is on a line of its own, after "next" or "former".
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
func (k Key) GoString() string { return "secret.Key(" + k.String() + ")" }

// Format writes the placeholder for every verb, so that %x or %v of a struct around k cannot show it.
func (k Key) Format(f fmt.State, _ rune) { io.WriteString(f, k.String()) }

// LogValue returns the placeholder.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// Parse reads a key in the form of [Key.Text], saved in any form that package textfile accepts. It
// ignores blank lines, lines that begin with "#", and space around a line. Errors match
// ErrMalformed and never show the text.
func Parse(text string) (Key, error) {
	lines, err := contentLines([]byte(text))
	switch {
	case err != nil:
		return Key{}, fmt.Errorf("%w: %w", ErrMalformed, err)
	case len(lines) == 0:
		return Key{}, fmt.Errorf("%w: it is empty; `kith keygen` prints one", ErrMalformed)
	}

	k, err := parseOne(lines[0].text)
	if err != nil {
		return Key{}, inLine(err, lines[0])
	}
	if len(lines) == 1 {
		return k, nil
	}

	second, isNext := strings.CutPrefix(lines[1].text, nextWord)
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
func inLine(err error, l line) error {
	if l.number == 1 {
		return err
	}
	return fmt.Errorf("%w, in line %d", err, l.number)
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

// Load reads a key file. It must belong to root or to this user, and other users must not be able to
// read it, with two exceptions for orchestrators that mount it: a group of this process may read it,
// and so may everyone if the file is read-only and root's, or on a read-only file system. Errors name
// the path, unless it may be a key itself, and match ErrMalformed, ErrExposed, safefile.ErrOtherUser or the file system's own error.
func Load(path string) (Key, error) {
	if err := CheckPath(path); err != nil {
		return Key{}, fmt.Errorf("secret: key file: %w", err)
	}
	if _, err := safefile.Check(path); err != nil {
		return Key{}, fmt.Errorf("secret: key file %w", err)
	}
	text, err := read(path, exposed)
	if err != nil {
		return Key{}, err
	}
	k, err := Parse(text)
	if err != nil {
		return Key{}, fmt.Errorf("%w (file %s)", err, path)
	}
	return k, nil
}

func read(path string, exposed func(string, fs.FileInfo) bool) (string, error) {
	f, err := textfile.Open(path)
	if err != nil {
		return "", fmt.Errorf("secret: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("secret: %w", err)
	}
	if info.IsDir() {
		return "", fmt.Errorf("secret: key file %s is a directory", path)
	}
	if exposed(path, info) {
		return "", fmt.Errorf("%w: %s has mode %04o; fix it with: chmod 600 %s", ErrExposed, path, info.Mode().Perm(), path)
	}

	text, err := textfile.ReadRaw(f, maxFileSize)
	if errors.Is(err, textfile.ErrTooLarge) {
		return "", fmt.Errorf("%w: %w", ErrMalformed, textfile.WithPath(err, path))
	}
	if err != nil {
		return "", fmt.Errorf("secret: %w", err)
	}
	return string(text), nil
}

// exposed reports whether others than root, this user and those it was mounted for can
// read or replace the key in a file.
func exposed(path string, info fs.FileInfo) bool {
	mode := info.Mode().Perm()
	switch {
	case runtime.GOOS == "windows", mode&0o077 == 0:
		return false
	case mode&0o037 == 0 && safefile.OwnedByGroup(info), mode&0o222 == 0 && safefile.OwnedByRoot(info):
		return false
	}
	return !safefile.ReadOnly(path)
}

// IsKeyFile reports whether there is a cluster key at path, whether or not Load accepts it. A
// file that cannot be read for lack of permission counts as one.
func IsKeyFile(path string) bool {
	text, err := read(path, func(string, fs.FileInfo) bool { return false })
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}

	lines, _ := contentLines([]byte(text))
	return slices.ContainsFunc(lines, func(l line) bool { return strings.Contains(l.text, prefix) })
}

// derive returns n bytes for one purpose. Purposes contain a version.
func (k Key) derive(purpose string, n int) []byte {
	out, err := hkdf.Key(sha256.New, k.b[:], nil, "kith/"+purpose, n)
	if err != nil {
		panic("secret: " + err.Error()) // only for lengths beyond 8160 bytes
	}
	return out
}

// Fingerprint returns a text that identifies k without revealing it.
func (k Key) Fingerprint() string { return fmt.Sprintf("%x", k.derive("fingerprint/v1", 8)) }

// Gossip returns the 32-byte AES key for gossip packets.
func (k Key) Gossip() []byte { return k.derive("gossip/v1", 32) }
