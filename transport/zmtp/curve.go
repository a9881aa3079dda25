package zmtp

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"golang.org/x/crypto/nacl/box"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
)

// CURVE is specified in ZeroMQ RFC 26. In its notation, C and S are the long-term keys of client and
// server, and C' and S' are their keys for this connection. A box is encrypted and authenticated
// (box.Seal).

const (
	keySize    = 32
	cookieSize = 96
	// messageOverhead is what a MESSAGE adds to a frame: name, nonce, authenticator, flags.
	messageOverhead = len(messageName) + 8 + box.Overhead + 1
	messageName     = "\x07MESSAGE"
)

var (
	errRejected = fmt.Errorf("%w: it rejected this node's key: the cluster keys differ, or this node is not in its list of peers", transport.ErrNotAdmitted)
	errBox      = fmt.Errorf("%w: a command cannot be decrypted, as when the cluster keys differ", errProtocol)
)

// keyPair is an X25519 key pair.
type keyPair struct{ public, private *[keySize]byte }

func newKeyPair() keyPair {
	public, private, err := box.GenerateKey(rand.Reader)
	if err != nil {
		panic("zmtp: " + err.Error()) // crypto/rand does not fail
	}
	return keyPair{public, private}
}

func decodePair(p clusterkey.CurvePair) (keyPair, error) {
	public, err := decodeKey(p.Public)
	if err != nil {
		return keyPair{}, err
	}
	private, err := decodeKey(p.Secret)
	return keyPair{public, private}, err
}

func decodeKey(text string) (*[keySize]byte, error) {
	b, err := clusterkey.CurveBytes(text)
	if err != nil {
		return nil, err
	}
	return (*[keySize]byte)(b), nil
}

// shortNonce returns a nonce that consists of a 16-byte purpose and a counter.
func shortNonce(purpose string, counter uint64) (nonce [24]byte) {
	copy(nonce[:], purpose)
	binary.BigEndian.PutUint64(nonce[16:], counter)
	return nonce
}

// longNonce returns a nonce that consists of an 8-byte purpose and 16 random bytes.
func longNonce(purpose string, random []byte) (nonce [24]byte) {
	copy(nonce[:], purpose)
	copy(nonce[8:], random)
	return nonce
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// curveClient is the client's side of a handshake.
type curveClient struct {
	server *[keySize]byte // S
	own    keyPair        // C
	now    keyPair        // C'
	cipher *cipher
}

// handshake sends this side's metadata, and returns the server's. exchange sends a command, and
// returns the content of the answer.
func (c *curveClient) handshake(exchange func(command []byte, answer string) ([]byte, error), metadata []byte) ([]byte, error) {
	welcome, err := exchange(c.hello(), "WELCOME")
	if err != nil {
		return nil, err
	}
	initiate, err := c.initiate(welcome, metadata)
	if err != nil {
		return nil, err
	}
	ready, err := exchange(initiate, "READY")
	if err != nil {
		return nil, err
	}
	return c.ready(ready)
}

func (c *curveClient) hello() []byte {
	c.now = newKeyPair()
	nonce := shortNonce("CurveZMQHELLO---", 1)
	signature := box.Seal(nil, make([]byte, 64), &nonce, c.server, c.now.private)
	return appendCommand(nil, "HELLO", []byte{1, 0}, make([]byte, 72), c.now.public[:], nonce[16:], signature)
}

// initiate answers a WELCOME.
func (c *curveClient) initiate(welcome, metadata []byte) ([]byte, error) {
	if len(welcome) != 16+box.Overhead+keySize+cookieSize {
		return nil, fmt.Errorf("%w: WELCOME of %d bytes", errProtocol, len(welcome))
	}
	nonce := longNonce("WELCOME-", welcome[:16])
	plain, ok := box.Open(nil, welcome[16:], &nonce, c.server, c.now.private)
	if !ok {
		return nil, errBox
	}
	serverNow, cookie := (*[keySize]byte)(plain), plain[keySize:]
	c.cipher = newCipher(serverNow, c.now.private, false)

	random := random(16)
	nonce = longNonce("VOUCH---", random)
	vouch := box.Seal(nil, append(bytes.Clone(c.now.public[:]), c.server[:]...), &nonce, serverNow, c.own.private)
	nonce = shortNonce("CurveZMQINITIATE", 2)
	content := bytes.Join([][]byte{c.own.public[:], random, vouch, metadata}, nil)
	sealed := box.SealAfterPrecomputation(nil, content, &nonce, &c.cipher.key)
	c.cipher.sent = 2
	return appendCommand(nil, "INITIATE", cookie, nonce[16:], sealed), nil
}

// ready handles a READY command and returns the server's metadata.
func (c *curveClient) ready(ready []byte) (metadata []byte, err error) {
	if len(ready) < 8 {
		return nil, fmt.Errorf("%w: READY of %d bytes", errProtocol, len(ready))
	}
	c.cipher.received = binary.BigEndian.Uint64(ready)
	nonce := shortNonce("CurveZMQREADY---", c.cipher.received)
	metadata, ok := box.OpenAfterPrecomputation(nil, ready[8:], &nonce, &c.cipher.key)
	if !ok {
		return nil, errBox
	}
	return metadata, nil
}

// curveServer is the server's side of a handshake.
type curveServer struct {
	own       keyPair        // S
	now       keyPair        // S'
	clientNow *[keySize]byte // C'
	cookie    []byte
	cipher    *cipher
}

// welcome answers a HELLO.
func (s *curveServer) welcome(hello []byte) ([]byte, error) {
	if len(hello) != 2+72+keySize+8+box.Overhead+64 || hello[0] != 1 {
		return nil, fmt.Errorf("%w: HELLO of %d bytes, or of another version", errProtocol, len(hello))
	}
	s.clientNow = (*[keySize]byte)(bytes.Clone(hello[74 : 74+keySize]))
	nonce := shortNonce("CurveZMQHELLO---", binary.BigEndian.Uint64(hello[106:]))
	if _, ok := box.Open(nil, hello[114:], &nonce, s.clientNow, s.own.private); !ok {
		return nil, errBox
	}
	s.now = newKeyPair()
	// The RFC seals this side's state into the cookie. Here the state stays with the connection, so
	// the cookie is only random bytes that the client must return.
	s.cookie = random(cookieSize)
	random := random(16)
	nonce = longNonce("WELCOME-", random)
	sealed := box.Seal(nil, append(bytes.Clone(s.now.public[:]), s.cookie...), &nonce, s.clientNow, s.own.private)
	return appendCommand(nil, "WELCOME", random, sealed), nil
}

// initiated handles an INITIATE command, and returns the client's long-term public key and its
// metadata. The command proves that the client has the matching private key.
func (s *curveServer) initiated(initiate []byte) (client, metadata []byte, err error) {
	const vouchSize = 16 + box.Overhead + 2*keySize
	if len(initiate) < cookieSize+8+box.Overhead+keySize+vouchSize || !bytes.Equal(initiate[:cookieSize], s.cookie) {
		return nil, nil, fmt.Errorf("%w: INITIATE of %d bytes, or with another cookie", errProtocol, len(initiate))
	}
	s.cipher = newCipher(s.clientNow, s.now.private, true)
	s.cipher.received = binary.BigEndian.Uint64(initiate[cookieSize:])
	nonce := shortNonce("CurveZMQINITIATE", s.cipher.received)
	plain, ok := box.OpenAfterPrecomputation(nil, initiate[cookieSize+8:], &nonce, &s.cipher.key)
	if !ok {
		return nil, nil, errBox
	}
	client, vouch, metadata := plain[:keySize], plain[keySize:keySize+vouchSize], plain[keySize+vouchSize:]
	nonce = longNonce("VOUCH---", vouch[:16])
	keys, ok := box.Open(nil, vouch[16:], &nonce, (*[keySize]byte)(client), s.now.private)
	if !ok || !bytes.Equal(keys[:keySize], s.clientNow[:]) || !bytes.Equal(keys[keySize:], s.own.public[:]) {
		return nil, nil, errBox
	}
	return client, metadata, nil
}

func (s *curveServer) ready(metadata []byte) []byte {
	s.cipher.sent = 1
	nonce := shortNonce("CurveZMQREADY---", 1)
	return appendCommand(nil, "READY", nonce[16:], box.SealAfterPrecomputation(nil, metadata, &nonce, &s.cipher.key))
}
