package kv_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// secret returns the encryption key whose bytes count up from first.
func secret(first byte) []byte {
	key := make([]byte, 32)
	for i := range key {
		key[i] = first + byte(i)
	}
	return key
}

// keyring returns a keyring of such keys.
func keyring(firsts ...byte) *kv.Keyring {
	var keys [][]byte
	for _, first := range firsts {
		keys = append(keys, secret(first))
	}
	return must(kv.NewKeyring(keys...))
}

func secrets(s *kv.Store, ring *kv.Keyring) *kv.View[string] {
	return kv.Typed(s, "s/", kv.Encrypted[string](ring, nil))
}

// goldenEncrypted is "hunter2" in JSON, with secret(1). It was made from the description in
// keyring.go with Python's package cryptography. Stored values must stay readable: never change it.
const goldenEncrypted = "ff6b76" + "01" + "bd69758b4d5c10c2" + // marker, version, key ID
	"404142434445464748494a4b4c4d4e4f" + "606162636465666768696a6b" + // salt, nonce
	"639915f9f480692859" + "8d91d001c927ac434f05c97c48a4cbe9" // ciphertext, tag

func TestEncryptedFormat(t *testing.T) {
	golden := must(hex.DecodeString(goldenEncrypted))
	codec := kv.Encrypted[string](keyring(1, 2), nil)
	if got, err := codec.Decode(golden); got != "hunter2" || err != nil {
		t.Fatalf("the stored value: %q, %v", got, err)
	}

	a, b := must(codec.Encode("hunter2")), must(codec.Encode("hunter2"))
	if len(a) != len(`"hunter2"`)+56 || !bytes.HasPrefix(a, golden[:12]) || must(codec.Decode(a)) != "hunter2" {
		t.Errorf("a new value: %x", a)
	}
	if bytes.Equal(a[12:28], b[12:28]) || bytes.Equal(a[28:40], b[28:40]) || bytes.Contains(a, []byte("hunter2")) {
		t.Errorf("salt or nonce repeat, or the value is readable:\n%x\n%x", a, b)
	}
}

func TestEncryptedRejects(t *testing.T) {
	golden := must(hex.DecodeString(goldenEncrypted))
	codec := kv.Encrypted[string](keyring(1), nil)
	check := func(what string, value []byte, want error) {
		t.Helper()
		if got, err := codec.Decode(value); got != "" || !errors.Is(err, want) {
			t.Errorf("%s: %q, %v; want %v", what, got, err, want)
		}
	}

	check("empty", nil, kv.ErrNotEncrypted)
	check("plain", []byte(`"hunter2"`), kv.ErrNotEncrypted)
	check("extended", append(bytes.Clone(golden), '\n'), kv.ErrAltered)
	for n := 3; n < len(golden); n++ {
		check(fmt.Sprint("cut to ", n), golden[:n], kv.ErrAltered)
	}

	for i := range golden {
		changed, want := bytes.Clone(golden), kv.ErrAltered
		changed[i] ^= 1
		if i < 3 {
			want = kv.ErrNotEncrypted
		} else if 4 <= i && i < 12 {
			want = kv.ErrUnknownEncryptionKey
		}
		check(fmt.Sprint("byte ", i), changed, want)
	}

	other := keyring(2, 3)
	_, err := kv.Encrypted[string](other, nil).Decode(golden)
	if text := fmt.Sprint(err); !strings.Contains(text, "bd69758b4d5c10c2") || !strings.Contains(text, other.String()) {
		t.Errorf("the error does not name the keys: %v", err)
	}
}

func TestNewKeyring(t *testing.T) {
	for want, keys := range map[string][][]byte{
		"at least one":       nil,
		"key 1 has 0 bytes":  {nil},
		"key 2 has 64 bytes": {secret(1), []byte(hex.EncodeToString(secret(2)))},
		"key 1 is all zeros": {make([]byte, 32)},
	} {
		if _, err := kv.NewKeyring(keys...); !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}

	for _, empty := range []*kv.Keyring{nil, {}} {
		if _, err := kv.Encrypted[int](empty, nil).Encode(1); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("without keys: %v", err)
		}
	}

	key := secret(1)
	ring := must(kv.NewKeyring(key))
	clear(key)
	if _, err := kv.Encrypted[string](ring, nil).Decode(must(hex.DecodeString(goldenEncrypted))); err != nil {
		t.Errorf("after the caller has erased its key: %v", err)
	}
	if text := fmt.Sprintf("%v %+v %#v", ring, *ring, ring); strings.Contains(text, "1 2 3") || strings.Contains(text, "0x1, 0x2") {
		t.Errorf("the key is printed: %s", text)
	}
}

func TestReencrypt(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	other := n.Cluster().Join()
	defer other.Close()

	old, both := secrets(s, keyring(1)), keyring(2, 1)
	must(old.Set(ctx, "permanent", "a"))
	must(old.Set(ctx, "ttl", "b", kv.TTL(time.Minute)))
	must(secrets(other.KV(), keyring(1)).Set(ctx, "ephemeral", "c", kv.Ephemeral()))
	current := must(secrets(s, both).Set(ctx, "current", "d"))
	must(s.Set(ctx, "unrelated", []byte("plain")))
	n.Cluster().Advance(20 * time.Second)

	for _, want := range []int{3, 0} {
		if written, err := s.Reencrypt(ctx, "s/", both); written != want || err != nil {
			t.Fatalf("%d values, %v; want %d", written, err, want)
		}
	}

	rotated := secrets(s, keyring(2))
	var got []string
	for item, err := range rotated.All(ctx) {
		got = append(got, fmt.Sprintf("%s=%s %v %v %v", item.Key, item.Value, item.TTL, item.Ephemeral, err))
	}
	const want = "[current=d 0s false <nil> ephemeral=c 0s true <nil> permanent=a 0s false <nil> ttl=b 40s false <nil>]"
	if fmt.Sprint(got) != want || must(rotated.Get(ctx, "current")).Revision != current {
		t.Errorf("with the new key alone: %v", got)
	}
	if _, err := old.Get(ctx, "permanent"); !errors.Is(err, kv.ErrUnknownEncryptionKey) {
		t.Errorf("with the old key alone: %v", err)
	}

	n.Cluster().End(other.SessionID())
	if _, err := rotated.Get(ctx, "ephemeral"); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("the key has outlived the session of its writer: %v", err)
	}
}

func TestReencryptKeepsConcurrentChanges(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	other := n.Cluster().Join()
	defer other.Close()

	writer := secrets(other.KV(), keyring(1))
	must(writer.Set(ctx, "a", "first"))
	must(writer.Set(ctx, "b", "first"))
	n.BeforePropose = func(context.Context, *statepb.Command) error {
		n.BeforePropose = nil
		must(writer.Set(ctx, "a", "second"))
		must(writer.Delete(ctx, "b"))
		return nil
	}

	written, err := s.Reencrypt(ctx, "s/", keyring(2, 1))
	keys := keysOf(must(s.List(ctx, "")).Entries)
	if written != 1 || err != nil || len(keys) != 1 || must(secrets(s, keyring(2)).Get(ctx, "a")).Value != "second" {
		t.Errorf("%d values, %v; the keys are %q", written, err, keys)
	}
}

func TestReencryptReportsWhatItCannotRead(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	must(s.Set(ctx, "s/a", []byte("plain")))
	must(secrets(s, keyring(3)).Set(ctx, "b", "lost"))
	must(secrets(s, keyring(1)).Set(ctx, "c", "good"))

	written, err := s.Reencrypt(ctx, "s/", keyring(2, 1))
	wantError(t, err, kv.ErrNotEncrypted, outcome.NotDone, "reencrypt")
	if bad, ok := errors.AsType[*kv.DecodeError](err); !ok || bad.Key != "s/a" || !strings.Contains(err.Error(), "2 values") {
		t.Errorf("the error: %v", err)
	}
	if written != 1 || string(must(s.Get(ctx, "s/a")).Value) != "plain" {
		t.Errorf("%d values were written", written)
	}
}
