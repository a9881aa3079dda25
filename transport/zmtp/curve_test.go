package zmtp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/internal/peering"
)

// content returns the data of the command in a frame.
func content(t testing.TB, frame []byte, name string) []byte {
	t.Helper()
	r := reader{limit: maxBuffer, src: bytes.NewReader(frame)}
	got, data, err := r.command()
	if err != nil || got != name {
		t.Fatalf("command %q, %v; want %s", got, err, name)
	}
	return data
}

// handshake performs a CURVE handshake and returns both ciphers.
func handshake(t testing.TB) (client, server *cipher) {
	t.Helper()
	c := curveClient{own: newKeyPair()}
	s := curveServer{own: newKeyPair()}
	c.server = s.own.public
	welcome, err := s.welcome(content(t, c.hello(), "HELLO"))
	if err != nil {
		t.Fatal(err)
	}
	initiate, err := c.initiate(content(t, welcome, "WELCOME"), []byte("of the client"))
	if err != nil {
		t.Fatal(err)
	}
	key, metadata, err := s.initiated(content(t, initiate, "INITIATE"))
	if err != nil || !bytes.Equal(key, c.own.public[:]) || string(metadata) != "of the client" {
		t.Fatalf("the server got the key %x and metadata %q, %v", key, metadata, err)
	}
	metadata, err = c.ready(content(t, s.ready([]byte("of the server")), "READY"))
	if err != nil || string(metadata) != "of the server" {
		t.Fatalf("the client got the metadata %q, %v", metadata, err)
	}
	return c.cipher, s.cipher
}

func TestCurve(t *testing.T) {
	for _, aes := range []bool{false, true} {
		t.Run(fmt.Sprint("AES=", aes), func(t *testing.T) {
			client, server := handshake(t)
			if aes {
				client.useAES()
				server.useAES()
			}
			testCiphers(t, client, server)
		})
	}
	client, server := handshake(t)
	client.useAES()
	if _, _, err := server.open(client.seal(nil, 0, []byte("text"))[2:]); !errors.Is(err, errProtocol) {
		t.Errorf("the ends use different ciphers: %v", err)
	}
}

func testCiphers(t *testing.T, client, server *cipher) {
	for _, pair := range [][2]*cipher{{client, server}, {server, client}} {
		for _, text := range []string{"", "x", "a longer text"} {
			frame := pair[0].seal(nil, sealedMore, []byte(text))
			r := reader{limit: maxBuffer, src: bytes.NewReader(frame)}
			h, err := r.header()
			if err != nil {
				t.Fatal(err)
			}
			sealed, _ := r.take(h.size)
			flags, got, err := pair[1].open(sealed)
			if flags != sealedMore || string(got) != text || err != nil {
				t.Errorf("%q was decrypted to %q, flags %d, %v", text, got, flags, err)
			}
			if _, _, err := pair[1].open(sealed); !errors.Is(err, errProtocol) {
				t.Errorf("a repeated frame: %v", err)
			}
		}
	}
	sealed := client.seal(nil, 0, []byte("text"))[2:]
	for i := range sealed {
		sealed[i] ^= 1
		if _, _, err := server.open(sealed); !errors.Is(err, errProtocol) {
			t.Errorf("byte %d was modified: %v", i, err)
		}
		sealed[i] ^= 1
	}
	if _, _, err := server.open(sealed); err != nil {
		t.Errorf("the original frame: %v", err)
	}
}

// TestCurveWithWrongKeys: no handshake succeeds if one side lacks a private key.
func TestCurveWithWrongKeys(t *testing.T) {
	s := curveServer{own: newKeyPair()}
	c := curveClient{own: newKeyPair(), server: newKeyPair().public}
	if _, err := s.welcome(content(t, c.hello(), "HELLO")); err != errBox {
		t.Errorf("a client with another server key: %v", err)
	}

	c.server = s.own.public
	welcome, err := s.welcome(content(t, c.hello(), "HELLO"))
	if err != nil {
		t.Fatal(err)
	}
	c.own.private = newKeyPair().private // the client claims another one's public key
	initiate, err := c.initiate(content(t, welcome, "WELCOME"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.initiated(content(t, initiate, "INITIATE")); err != errBox {
		t.Errorf("a client without its private key: %v", err)
	}

	impostor := curveServer{own: keyPair{s.own.public, newKeyPair().private}}
	if _, err := impostor.welcome(content(t, c.hello(), "HELLO")); err != errBox {
		t.Errorf("a server without its private key: %v", err)
	}
}

// FuzzCurve gives both sides arbitrary commands and frames.
func FuzzCurve(f *testing.F) {
	c := curveClient{own: newKeyPair()}
	s := curveServer{own: newKeyPair()}
	c.server = s.own.public
	hello := content(f, c.hello(), "HELLO")
	welcome, err := s.welcome(hello)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(hello[:100])
	f.Add(content(f, welcome, "WELCOME")[:100])
	f.Add(append(bytes.Clone(s.cookie), make([]byte, 200)...))
	f.Add([]byte(messageName + "12345678abcdefghabcdefgh+"))
	f.Fuzz(func(t *testing.T, data []byte) {
		client, server := c, s // the calls below generate no keys: the coverage is that of the data
		if _, err := server.welcome(data); err == nil && !bytes.Equal(data, hello) {
			t.Error("accepted a HELLO that no client has encrypted")
		}
		for _, initiate := range [][]byte{data, append(bytes.Clone(s.cookie), data...)} {
			if _, _, err := server.initiated(initiate); err == nil {
				t.Error("accepted an INITIATE that no client has encrypted")
			}
		}
		if _, err := client.initiate(data, nil); err == nil && len(data) < 100 {
			t.Error("accepted a WELCOME that no server has encrypted")
		}
		if _, _, err := newCipher(s.own.public, s.own.private, true).open(data); err == nil {
			t.Error("accepted a MESSAGE that is not encrypted")
		}
	})
}

// TestNodesAgreeOnAES: two nodes use AES-GCM after the handshake. The tests with libzmq show that other programs need not.
func TestNodesAgreeOnAES(t *testing.T) {
	key := clusterkey.New()
	node, err := peering.NewNode(peering.Config{Key: key, Dial: func(context.Context, string) (peering.Connection, error) { return nil, io.EOF }},
		transport.Setup{Self: transport.Identity{Name: "alpha"}, Log: slog.New(slog.DiscardHandler), OnDialError: func(string, error) {}})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	node.SetPeers([]transport.Address{{Name: "bravo", Endpoint: "tcp://127.0.0.1:1"}})
	accepted, dialed := tcpPair(t)
	side := func(name string, tcp *net.TCPConn, dialed bool) *conn {
		keys, err := deriveKeys(key, name)
		if err != nil {
			t.Fatal(err)
		}
		c := (&Engine{keys: keys, node: node}).newConn(tcp, dialed)
		c.session = node.Accept(noLink{}, "")
		return c
	}
	server, client := side("alpha", accepted, false), side("bravo", dialed, true)
	answered := make(chan error)
	go func() { answered <- server.handshake() }()
	if err := errors.Join(client.handshake(), <-answered); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*conn{server, client} {
		if _, curve := c.cipher.sealer.(boxes); curve {
			t.Error("a node uses the encryption of CURVE")
		}
	}
	testCiphers(t, client.cipher, server.cipher)
}
