package zmtp

import (
	"crypto/aes"
	stdcipher "crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"golang.org/x/crypto/nacl/box"
)

// Flags within an encrypted frame.
const (
	sealedMore    = 1
	sealedCommand = 2
)

// cipher encrypts and decrypts frames after the handshake. The sending goroutine uses seal, and the
// receiving goroutine uses open.
type cipher struct {
	key                  [keySize]byte
	sending, receiving   string // the fixed prefixes of the nonces
	sent, received       uint64 // last counters of the nonces
	sealer, opener       stdcipher.AEAD
	plaintext, decrypted []byte // reused
}

func newCipher(theirs, ours *[keySize]byte, server bool) *cipher {
	c := &cipher{sending: "CurveZMQMESSAGEC", receiving: "CurveZMQMESSAGES"}
	if server {
		c.sending, c.receiving = c.receiving, c.sending
	}
	box.Precompute(&c.key, theirs, ours)
	c.sealer, c.opener = boxes{&c.key}, boxes{&c.key}
	return c
}

// useAES replaces the boxes of CURVE by AES-256-GCM, with a key for each direction. Both ends must do so after the handshake. Large
// messages are then two to three times as fast.
func (c *cipher) useAES() {
	aead := func(purpose string) stdcipher.AEAD {
		key, err := hkdf.Expand(sha256.New, c.key[:], "kith/"+purpose, 32)
		if err != nil {
			panic(err) // the length is valid
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			panic(err)
		}
		gcm, err := stdcipher.NewGCM(block)
		if err != nil {
			panic(err)
		}
		return gcm
	}
	c.sealer, c.opener = aead(c.sending), aead(c.receiving)
}

// seal appends the encrypted frame to dst, with its header.
func (c *cipher) seal(dst []byte, flags byte, frame []byte) []byte {
	c.sent++
	nonce := shortNonce(c.sending, c.sent)
	dst = append(appendHeader(dst, 0, len(frame)+messageOverhead), messageName...)
	dst = append(dst, nonce[16:]...)
	c.plaintext = append(append(c.plaintext[:0], flags), frame...)
	return c.sealer.Seal(dst, nonce[len(nonce)-c.sealer.NonceSize():], c.plaintext, nil)
}

// openFrame is like open, but returns the flags as a header.
func (c *cipher) openFrame(sealed []byte) (header, []byte, error) {
	flags, frame, err := c.open(sealed)
	return header{more: flags&sealedMore != 0, command: flags&sealedCommand != 0, size: len(frame)}, frame, err
}

// open decrypts a frame. The result is valid until the next call.
func (c *cipher) open(sealed []byte) (flags byte, frame []byte, err error) {
	if len(sealed) < messageOverhead || string(sealed[:len(messageName)]) != messageName {
		return 0, nil, fmt.Errorf("%w: frame of %d bytes instead of a MESSAGE", errProtocol, len(sealed))
	}
	counter := binary.BigEndian.Uint64(sealed[len(messageName):])
	nonce := shortNonce(c.receiving, counter)
	plain, err := c.opener.Open(c.decrypted[:0], nonce[len(nonce)-c.opener.NonceSize():], sealed[len(messageName)+8:], nil)
	if err != nil || counter <= c.received {
		return 0, nil, fmt.Errorf("%w: a frame was modified or repeated", errProtocol)
	}
	c.received, c.decrypted = counter, plain
	if cap(plain) > maxSealedBuffer { // rare: a large message of a client
		c.decrypted = nil
	}
	return plain[0], plain[1:], nil
}

// boxes encrypts as RFC 26 requires: X25519, Salsa20 and Poly1305.
type boxes struct{ key *[keySize]byte }

func (boxes) NonceSize() int { return 24 }
func (boxes) Overhead() int  { return box.Overhead }

func (b boxes) Seal(dst, nonce, plaintext, _ []byte) []byte {
	return box.SealAfterPrecomputation(dst, plaintext, (*[24]byte)(nonce), b.key)
}

func (b boxes) Open(dst, nonce, sealed, _ []byte) ([]byte, error) {
	plain, ok := box.OpenAfterPrecomputation(dst, sealed, (*[24]byte)(nonce), b.key)
	if !ok {
		return nil, errBox
	}
	return plain, nil
}
