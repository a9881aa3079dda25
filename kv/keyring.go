package kv

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// An encrypted value is stored in this format:
//
//	marker (3) | version (1) | key ID (8) | salt (16) | nonce (12) | ciphertext | tag (16)
//
// The key ID is HKDF-SHA256 of the key, without salt, with the info "kith kv key id". The
// AES-256-GCM key is HKDF-SHA256 of the key, with the salt and the info "kith kv value". The first
// 28 bytes are the additional authenticated data.
//
// Each value has an AES key of its own, derived from the salt. One key with random nonces would be
// safe for only 2^32 writes, which a busy cluster makes in a day.
const (
	encryptedMarker  = "\xffkv" // no UTF-8 text begins like this
	encryptedVersion = 1

	idOffset   = len(encryptedMarker) + 1
	saltOffset = idOffset + 8
	headerSize = saltOffset + 16
	sealedSize = 12 + 16 // what GCM adds

	encryptionKeySize = 32
)

// Keyring holds the keys with which [Encrypted] encrypts and decrypts values. Use [NewKeyring] to
// create one. It does not change, and is safe for concurrent use.
type Keyring struct {
	keys []*encryptionKey // the first key encrypts; they are pointers so that fmt cannot print the keys
}

type encryptionKey struct{ id, secret []byte }

// NewKeyring returns a keyring whose first key encrypts, and all of whose keys decrypt. Each key
// must be 32 random bytes, not a password; otherwise the error matches ErrInvalid. NewKeyring copies
// the keys.
func NewKeyring(keys ...[]byte) (*Keyring, error) {
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: a keyring needs at least one encryption key", ErrInvalid)
	}

	k := &Keyring{}
	for i, secret := range keys {
		if len(secret) != encryptionKeySize {
			return nil, fmt.Errorf("%w: encryption key %d has %d bytes: want %d random bytes, decoded if they are in hex or base64",
				ErrInvalid, i+1, len(secret), encryptionKeySize)
		}
		if bytes.Count(secret, []byte{0}) == len(secret) {
			return nil, fmt.Errorf("%w: encryption key %d is all zeros: want random bytes", ErrInvalid, i+1)
		}

		id, err := hkdf.Key(sha256.New, secret, nil, "kith kv key id", saltOffset-idOffset)
		if err != nil {
			return nil, fmt.Errorf("kv: encryption key %d: %w", i+1, err)
		}
		k.keys = append(k.keys, &encryptionKey{id: id, secret: bytes.Clone(secret)})
	}
	return k, nil
}

// String lists the IDs of the keys, as errors name them. An ID reveals nothing about its key.
func (k *Keyring) String() string {
	ids := make([]string, len(k.keys))
	for i, key := range k.keys {
		ids[i] = hex.EncodeToString(key.id)
	}
	return strings.Join(ids, ", ")
}

// check returns an error if the keyring was not created by NewKeyring.
func (k *Keyring) check() error {
	if k == nil || len(k.keys) == 0 {
		return fmt.Errorf("%w: the keyring is empty: create it with kv.NewKeyring", ErrInvalid)
	}
	return nil
}

// encrypt returns plain, encrypted with the first key.
func (k *Keyring) encrypt(plain []byte) ([]byte, error) {
	if err := k.check(); err != nil {
		return nil, err
	}

	key := k.keys[0]
	header := make([]byte, headerSize)
	copy(header, encryptedMarker)
	header[idOffset-1] = encryptedVersion
	copy(header[idOffset:], key.id)
	rand.Read(header[saltOffset:]) // it never fails

	aead, err := key.cipher(header)
	if err != nil {
		return nil, err
	}
	return aead.Seal(bytes.Clone(header), nil, plain, header), nil
}

// decrypt returns the content of an encrypted value, and whether the value was encrypted with the
// first key.
func (k *Keyring) decrypt(value []byte) (plain []byte, current bool, err error) {
	if err := k.check(); err != nil {
		return nil, false, err
	}

	switch {
	case !bytes.HasPrefix(value, []byte(encryptedMarker)):
		return nil, false, ErrNotEncrypted
	case len(value) < headerSize+sealedSize:
		return nil, false, fmt.Errorf("%w: it has only %d bytes", ErrAltered, len(value))
	case value[idOffset-1] != encryptedVersion:
		return nil, false, fmt.Errorf("%w, or a newer release wrote it: unknown format %d", ErrAltered, value[idOffset-1])
	}

	header, id := value[:headerSize], value[idOffset:saltOffset]
	i := slices.IndexFunc(k.keys, func(key *encryptionKey) bool { return bytes.Equal(key.id, id) })
	if i < 0 {
		return nil, false, fmt.Errorf("%w: the value needs the key with the ID %x, and the keyring has %s",
			ErrUnknownEncryptionKey, id, k)
	}

	aead, err := k.keys[i].cipher(header)
	if err != nil {
		return nil, false, err
	}
	if plain, err = aead.Open(nil, nil, value[headerSize:], header); err != nil {
		return nil, false, ErrAltered
	}
	return plain, i == 0, nil
}

// cipher returns the cipher of the value with this header.
func (k *encryptionKey) cipher(header []byte) (cipher.AEAD, error) {
	derived, err := hkdf.Key(sha256.New, k.secret, header[saltOffset:], "kith kv value", encryptionKeySize)
	if err != nil {
		return nil, err
	}

	block, err := aes.NewCipher(derived)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
