package kithcertmagic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

// DefaultPrefix begins the names of the keys and locks of a [Storage] without the option [Prefix].
const DefaultPrefix = "certmagic/"

// Storage is a [certmagic.Storage] in the keys and locks of a cluster. It is safe for concurrent use.
//
// Its methods block until a majority of the voters has answered, or until ctx or the node ends. A
// read returns every write that was acknowledged before it, on any node. A directory exists while
// it contains a file.
//
// Load and Exists are exceptions, because TLS handshakes wait for them: if no majority answers
// within a second, they read the node's own copy.
type Storage struct {
	node   *kith.Node
	prefix string
	codec  kv.Codec[file]

	reads reader

	mu    sync.Mutex
	holds map[string]*hold // by certmagic's name of the lock
}

var (
	_ certmagic.Storage          = (*Storage)(nil)
	_ certmagic.TryLocker        = (*Storage)(nil)
	_ certmagic.LockLeaseRenewer = (*Storage)(nil)
)

// file is the value of a key, in JSON and encrypted.
type file struct {
	Modified time.Time `json:"modified"`
	Content  []byte    `json:"content"`
}

// Option is an option of [New]. Nil means no option.
type Option func(*Storage)

// Prefix replaces [DefaultPrefix], so that programs in one cluster keep separate certificates. It
// must end with a slash, and no other keys may begin with it.
func Prefix(prefix string) Option { return func(s *Storage) { s.prefix = prefix } }

// New returns the storage of a node. The keyring encrypts the content of all files, but not their
// names; all replicas need the same keys. New does not block. Its errors match kv.ErrInvalid.
func New(node *kith.Node, keyring *kv.Keyring, options ...Option) (*Storage, error) {
	s := &Storage{
		node:   node,
		reads:  reader{node: node},
		prefix: DefaultPrefix,
		codec:  kv.Encrypted[file](keyring, nil),
		holds:  make(map[string]*hold),
	}
	for _, option := range options {
		if option != nil {
			option(s)
		}
	}

	if node == nil {
		return nil, fmt.Errorf("%w: certmagic storage: the node is nil", kv.ErrInvalid)
	}
	if !strings.HasSuffix(s.prefix, "/") {
		return nil, fmt.Errorf("%w: certmagic storage: the prefix %q does not end with a slash", kv.ErrInvalid, s.prefix)
	}
	if _, err := s.codec.Encode(file{}); err != nil {
		return nil, fmt.Errorf("certmagic storage: %w", err)
	}
	return s, nil
}

// String identifies the storage in certmagic's log.
func (s *Storage) String() string { return "kith:" + s.prefix }

// Store writes a file. It fails with [ErrLockLost] if this replica has lost a lock that guards the
// file; see [Storage.Lock].
func (s *Storage) Store(ctx context.Context, name string, content []byte) error {
	if clean(name) == "" {
		return pathError("store", name, fs.ErrInvalid)
	}

	value, err := s.codec.Encode(file{Modified: time.Now().UTC(), Content: content})
	if err == nil {
		err = s.commit(ctx, name, kv.OpSet(s.key(name), value))
	}
	return pathError("store", name, err)
}

// Delete deletes a file, or a directory with all its files, in one change. It is not an error if
// the name does not exist. It fails as Store does, except for the token of a challenge: after an
// error, certmagic would leave the challenge's listener open. A token that stays is replaced by the
// next order.
func (s *Storage) Delete(ctx context.Context, name string) error {
	err := s.commit(ctx, name, kv.OpDelete(s.key(name)), kv.OpDeletePrefix(s.directory(name)))
	if path.Base(path.Dir(name)) == "challenge_tokens" {
		return nil
	}
	return pathError("delete", name, err)
}

// Load returns the content of a file, or an error that matches [fs.ErrNotExist]. A file that the
// keyring cannot decrypt yields an error of [kv.Encrypted], so certmagic does not replace it. Only a
// majority can say that a file does not exist.
func (s *Storage) Load(ctx context.Context, name string) ([]byte, error) {
	entry, err := s.reads.get(ctx, s.key(name))
	if err != nil {
		return nil, pathError("load", name, err)
	}

	f, err := s.codec.Decode(entry.Value)
	return f.Content, pathError("load", name, err)
}

// Exists reports whether there is a file or a directory with this name. It returns false after an
// error.
func (s *Storage) Exists(ctx context.Context, name string) bool {
	snapshot, _, err := s.reads.snapshot(ctx)
	if err != nil {
		return false
	}
	if _, err := snapshot.Get(s.key(name)); err == nil {
		return true
	}

	page, err := snapshot.List(s.directory(name), kv.KeysOnly(), kv.Limit(1))
	return err == nil && len(page.Entries) > 0
}

// List returns the sorted paths of the files and directories in a directory, and, if recursive is
// set, in its subdirectories. If the name does not exist, the error matches [fs.ErrNotExist].
func (s *Storage) List(ctx context.Context, name string, recursive bool) ([]string, error) {
	snapshot, err := s.node.KV().Snapshot(ctx)
	if err != nil {
		return nil, pathError("list", name, err)
	}

	delimiter := "/"
	if recursive {
		delimiter = ""
	}

	var paths []string
	directory := s.directory(name)
	for entry, err := range snapshot.All(directory, kv.KeysOnly(), kv.Delimiter(delimiter)) {
		if err != nil {
			return nil, pathError("list", name, err)
		}

		found := clean(name)
		for part := range strings.SplitSeq(clean(entry.Key[len(directory):]), "/") {
			found = path.Join(found, part)
			paths = append(paths, found)
		}
	}

	if len(paths) == 0 && clean(name) != "" {
		_, err := snapshot.Get(s.key(name)) // a file has an empty listing
		return nil, pathError("list", name, err)
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// Stat describes a file or a directory, and fails as Load does. Modified is from the clock of the
// replica that has written the file. For a directory it is the time of the newest file below it.
func (s *Storage) Stat(ctx context.Context, name string) (certmagic.KeyInfo, error) {
	snapshot, err := s.node.KV().Snapshot(ctx)
	if err != nil {
		return certmagic.KeyInfo{}, pathError("stat", name, err)
	}

	if entry, err := snapshot.Get(s.key(name)); err == nil {
		f, err := s.codec.Decode(entry.Value)
		if err != nil {
			return certmagic.KeyInfo{}, pathError("stat", name, err)
		}
		return certmagic.KeyInfo{Key: name, Modified: f.Modified, Size: int64(len(f.Content)), IsTerminal: true}, nil
	}

	modified, err := s.newest(snapshot, s.directory(name))
	if err != nil {
		return certmagic.KeyInfo{}, pathError("stat", name, err)
	}
	return certmagic.KeyInfo{Key: name, Modified: modified}, nil
}

// newest returns when the last file under a prefix was written, or fs.ErrNotExist if there is none.
func (s *Storage) newest(snapshot *kv.Snapshot, prefix string) (time.Time, error) {
	var times []time.Time
	for entry, err := range snapshot.All(prefix) {
		if err != nil {
			return time.Time{}, err
		}
		f, err := s.codec.Decode(entry.Value)
		if err != nil {
			return time.Time{}, err
		}
		times = append(times, f.Modified)
	}

	if len(times) == 0 {
		return time.Time{}, fs.ErrNotExist
	}
	return slices.MaxFunc(times, time.Time.Compare), nil
}

// clean returns a path without needless slashes and dots. The root's path is empty.
func clean(name string) string { return path.Clean("/" + name)[1:] }

// key returns the key of a file.
func (s *Storage) key(name string) string { return s.prefix + clean(name) }

// directory returns the prefix of the keys in a directory.
func (s *Storage) directory(name string) string { return strings.TrimSuffix(s.key(name), "/") + "/" }

// pathError returns err as certmagic expects it from a file system, and nil for nil.
func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, kv.ErrNotFound) {
		err = fs.ErrNotExist
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}
