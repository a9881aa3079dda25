package kithscs

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

const (
	// DefaultPrefix begins the names of the keys of a [Store] without the option [Prefix].
	DefaultPrefix = "scs/"
	// DefaultTimeout limits each call of a [Store] without the option [Timeout]. It outlasts the
	// election of a new leader.
	DefaultTimeout = 5 * time.Second
)

// A token has a key in one of these directories. Only the existence of a tombstone matters, so it
// works with any keyring. The names are equally long: then a tombstone is smaller than the session
// that it replaces, and a full quota cannot refuse a sign-out.
const (
	sessionDirectory   = "session/"
	tombstoneDirectory = "deleted/"
)

// tombstoneTTL is how long a deleted token cannot be committed again.
const tombstoneTTL = time.Hour

// warningInterval is the shortest time between two warnings about a missing encryption key.
const warningInterval = time.Minute

// Store is a session store for scs in the keys of a cluster. Use [New] to create one. It is safe for
// concurrent use, and needs no Close.
//
// Its methods block until a majority of the voters has answered, or until the [Timeout], ctx or the
// node ends. A read returns every write that was acknowledged before it, on any node. Errors wrap
// the errors of package kv, so kith.OutcomeOf reports whether a failed write may have taken effect.
type Store struct {
	keys, stale *kv.Store
	codec       kv.Codec[record]
	prefix      string
	timeout     time.Duration
	touchAfter  time.Duration

	logger         *slog.Logger
	warnedOfDamage atomic.Bool
	warnedOfKey    atomic.Pointer[time.Time] // the last warning about a missing encryption key
}

var (
	_ scs.CtxStore         = (*Store)(nil)
	_ scs.IterableStore    = (*Store)(nil)
	_ scs.IterableCtxStore = (*Store)(nil)
)

// Option is an option of [New]. A nil Option has no effect.
type Option func(*Store)

// Prefix replaces [DefaultPrefix]. Give each SessionManager in a cluster its own prefix, unless they
// are to accept each other's tokens. It must end with a slash, and no other keys may begin with it.
func Prefix(prefix string) Option { return func(s *Store) { s.prefix = prefix } }

// Timeout replaces [DefaultTimeout], the longest time that a call waits for the cluster. It must be
// positive.
func Timeout(timeout time.Duration) Option { return func(s *Store) { s.timeout = timeout } }

// TouchAfter saves writes if the SessionManager has an IdleTimeout, with which scs commits a session
// on each request. The store then writes an unchanged session only when its expiry has moved by d,
// such as a minute. A session can idle out up to d sooner. It never lasts longer, and a change or a
// sign-out applies at once.
//
// A session is always written if its expiry becomes earlier, or if less than half of the requested
// time is left. So even with a large d, a session outlasts a pause of half the IdleTimeout, or of
// half its remaining Lifetime if that is shorter.
//
// With another Codec than scs's default, a session is unchanged only if its bytes are. The default
// of d is 0, with which each commit is a write. It must not be negative.
func TouchAfter(d time.Duration) Option { return func(s *Store) { s.touchAfter = d } }

// New returns the session store of a node. The keyring encrypts the sessions; all replicas need the
// same keys. New does not block. Its errors match kv.ErrInvalid.
func New(node *kith.Node, keyring *kv.Keyring, options ...Option) (*Store, error) {
	if node == nil {
		return nil, fmt.Errorf("%w: scs store: the node is nil", kv.ErrInvalid)
	}

	s := &Store{
		keys:    node.KV(),
		stale:   node.KV().Stale(),
		codec:   kv.Encrypted[record](keyring, recordCodec{}),
		prefix:  DefaultPrefix,
		timeout: DefaultTimeout,
		logger:  node.Logger(),
	}
	for _, option := range options {
		if option != nil {
			option(s)
		}
	}

	if !strings.HasSuffix(s.prefix, "/") || !utf8.ValidString(s.prefix) {
		return nil, fmt.Errorf("%w: scs store: the prefix %q must be UTF-8, and end with a slash", kv.ErrInvalid, s.prefix)
	}
	if s.timeout <= 0 {
		return nil, fmt.Errorf("%w: scs store: the timeout is %v, and must be positive", kv.ErrInvalid, s.timeout)
	}
	if s.touchAfter < 0 {
		return nil, fmt.Errorf("%w: scs store: TouchAfter is %v, and must not be negative", kv.ErrInvalid, s.touchAfter)
	}
	if _, err := s.codec.Encode(record{}); err != nil {
		return nil, fmt.Errorf("scs store: %w", err)
	}
	return s, nil
}

// FindCtx returns the data of a session. It reports false if the token is unknown or deleted, if the
// session has expired by this replica's clock, or if its value is damaged.
//
// It also reports false if the keyring lacks the session's encryption key, so that the user can sign
// in again. The session stays stored, and the node's logger gets a warning, at most once a minute.
func (s *Store) FindCtx(ctx context.Context, token string) (data []byte, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()

	entry, err := s.keys.Get(ctx, s.key(sessionDirectory, token))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("find session: %w", err)
	}

	session, valid, err := s.open(entry)
	if err != nil {
		s.warnOfKey(err)
	}
	return session.data, valid, nil
}

// CommitCtx saves a session until expiry. If the token was deleted within the last hour, it writes
// nothing and returns nil. An expiry in the past ends the session. An empty token fails with
// kv.ErrInvalid. With [TouchAfter], a read can take the place of the write.
func (s *Store) CommitCtx(ctx context.Context, token string, data []byte, expiry time.Time) error {
	if token == "" {
		return fmt.Errorf("commit session: %w: the token is empty", kv.ErrInvalid)
	}

	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()

	key, session := s.key(sessionDirectory, token), record{token: token, expiry: expiry, data: data}
	if skip, err := s.canSkipWrite(ctx, key, session); err != nil {
		return fmt.Errorf("commit session: %w", err)
	} else if skip {
		return nil
	}

	write := kv.OpDelete(key)
	if ttl := time.Until(expiry); ttl > 0 {
		value, err := s.codec.Encode(session)
		if err != nil {
			return fmt.Errorf("commit session: %w", err)
		}
		write = kv.OpSet(key, value, kv.TTL(ttl))
	}

	notDeleted := kv.IfAbsent().Of(s.key(tombstoneDirectory, token))
	if _, err := s.keys.Commit(ctx, kv.Txn().If(notDeleted).Then(write)); err != nil {
		return fmt.Errorf("commit session: %w", err)
	}
	return nil
}

// DeleteCtx ends a session, and keeps its token from being committed for an hour. It writes nothing
// if there is no such session. The end of ctx does not cancel it, so a user who closes the browser
// is still signed out. It also works when the cluster's quota is full.
func (s *Store) DeleteCtx(ctx context.Context, token string) error {
	if token == "" { // Destroy of a request without a session
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timeout)
	defer cancel()

	// Even a transaction whose condition fails would cost every node a write to its log.
	key := s.key(sessionDirectory, token)
	if _, err := s.keys.Get(ctx, key); errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("delete session: %w", err)
	}

	// Reencrypt fails if a value under its prefix is not encrypted.
	tombstone, err := s.codec.Encode(record{})
	if err != nil {
		return fmt.Errorf("delete session: %w", err)
	}

	replace := kv.Txn().Then(kv.OpDelete(key), kv.OpSet(s.key(tombstoneDirectory, token), tombstone, kv.TTL(tombstoneTTL)))
	if _, err := s.keys.Commit(ctx, replace); err != nil {
		return fmt.Errorf("delete session: %w", err)
	}
	return nil
}

// AllCtx returns the data of all sessions that FindCtx would find, by token, as they were at one
// moment. It decrypts every session. If the keyring lacks the encryption key of any session, it
// fails with kv.ErrUnknownEncryptionKey, so that signing a user out everywhere cannot silently miss
// a session.
func (s *Store) AllCtx(ctx context.Context) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()

	snapshot, err := s.keys.Snapshot(ctx)
	if err != nil {
		return nil, fmt.Errorf("list sessions: %w", err)
	}

	all := make(map[string][]byte)
	for entry, err := range snapshot.All(s.prefix + sessionDirectory) {
		if err != nil {
			return nil, fmt.Errorf("list sessions: %w", err)
		}

		session, valid, err := s.open(entry)
		if err != nil {
			return nil, fmt.Errorf("list sessions: %w", err)
		}
		if valid {
			all[session.token] = session.data
		}
	}
	return all, nil
}

// Find is [Store.FindCtx] without a context.
func (s *Store) Find(token string) (data []byte, found bool, err error) {
	return s.FindCtx(context.Background(), token)
}

// Commit is [Store.CommitCtx] without a context.
func (s *Store) Commit(token string, data []byte, expiry time.Time) error {
	return s.CommitCtx(context.Background(), token, data, expiry)
}

// Delete is [Store.DeleteCtx] without a context.
func (s *Store) Delete(token string) error { return s.DeleteCtx(context.Background(), token) }

// All is [Store.AllCtx] without a context.
func (s *Store) All() (map[string][]byte, error) { return s.AllCtx(context.Background()) }

// open decrypts a session, and reports whether it is valid now. It fails only if the session may be
// valid for a replica with another keyring. An error for a damaged value would keep all users from
// signing out everywhere.
func (s *Store) open(entry kv.Entry) (session record, valid bool, err error) {
	session, err = s.codec.Decode(entry.Value)
	if errors.Is(err, kv.ErrUnknownEncryptionKey) {
		return record{}, false, fmt.Errorf("%s: %w; add that key to the keyring, or delete the prefix %q to sign all users out",
			entry.Key, err, s.prefix)
	}

	if err == nil && s.key(sessionDirectory, session.token) != entry.Key {
		err = errors.New("the value was copied from another key")
	}
	if err != nil {
		if !s.warnedOfDamage.Swap(true) {
			s.logger.Warn("ignoring a damaged session; further ones are not logged", "key", entry.Key, "error", err)
		}
		return record{}, false, nil
	}

	if !time.Now().Before(session.expiry) {
		return record{}, false, nil
	}
	return session, true, nil
}

// warnOfKey logs the error of a session whose encryption key is missing, if a warning is due.
func (s *Store) warnOfKey(err error) {
	now, last := time.Now(), s.warnedOfKey.Load()
	if last != nil && now.Sub(*last) < warningInterval {
		return
	}
	if s.warnedOfKey.CompareAndSwap(last, &now) {
		s.logger.Warn("ignoring a session with an unknown encryption key", "error", err)
	}
}

// key returns the name of a token's key in a directory. It does not depend on the keyring, so it
// survives a rotation. The hash needs no secret, because a token has 256 random bits.
func (s *Store) key(directory, token string) string {
	hash := sha256.Sum256([]byte(token))
	return s.prefix + directory + base64.RawURLEncoding.EncodeToString(hash[:])
}
