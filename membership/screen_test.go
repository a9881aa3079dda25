package membership

import (
	"bytes"
	"compress/lzw"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// wireMessage returns a message of memberlist.
func wireMessage(t *testing.T, kind byte, values ...any) []byte {
	message := bytes.NewBuffer([]byte{kind})
	for _, v := range values {
		if err := codec.NewEncoder(message, new(codec.MsgpackHandle)).Encode(v); err != nil {
			t.Fatal(err)
		}
	}
	return message.Bytes()
}

func compressedMessage(t *testing.T, message []byte) []byte {
	var packed bytes.Buffer
	w := lzw.NewWriter(&packed, lzw.LSB, 8)
	w.Write(message)
	w.Close()
	return wireMessage(t, compressedMessageType, struct{ Buf []byte }{packed.Bytes()})
}

func TestMalformedStreams(t *testing.T) {
	const userMessageType = 8

	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		peer := f.start(listOf(1), "peer-0", "a")[0]
		f.awaitAgreement()

		for _, tt := range []struct {
			message []byte
			want    string
		}{
			{compressedMessage(t, nil), "type 9"},
			{wireMessage(t, userMessageType, struct{ UserMsgLen int64 }{1 << 60}), "type 8"},
			{wireMessage(t, stateMessageType, stateHeader{Nodes: 1}, nodeState{Name: "b", Vsn: []uint8{1}}), "lacks protocol versions"},
		} {
			near, far := net.Pipe()
			peer.HandleStream(far)
			labelled, _ := memberlist.AddLabelHeaderToPacket(tt.message, peer.self.Cluster)
			near.Write(labelled)

			// memberlist reads the label through the screen, and closes the stream if that fails.
			if reply, err := io.ReadAll(near); err != nil || len(reply) > 0 {
				t.Errorf("%s: the reply is %q, %v", tt.want, reply, err)
			}
			near.Close()

			// The same as the reply on a stream that this node has dialled.
			near, far = net.Pipe()
			go far.Write(tt.message)
			if _, err := peer.screen(near).Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %s", err, tt.want)
			}
			near.Close()
		}
		f.checkAgreement()
	})
}

func TestCompressedPacketsAreDropped(t *testing.T) {
	compound := func(parts ...[]byte) []byte {
		message := []byte{compoundMessageType, byte(len(parts))}
		for _, part := range parts {
			message = append(message, 0, byte(len(part)))
		}
		return append(message, slices.Concat(parts...)...)
	}
	checksum := func(message []byte) []byte { return append([]byte{checksumMessageType, 0, 0, 0, 0}, message...) }
	ping, compressed := []byte{pingMessageType, compressedMessageType}, compressedMessage(t, []byte("text"))

	g := &Gossip{packets: make(chan *memberlist.Packet, 1)}
	g.started.Store(true)
	for i, tt := range []struct {
		message []byte
		passes  bool
	}{
		{ping, true},
		{checksum(compound(ping, nil, ping)), true},
		{compound(ping, ping)[:3], true},
		{compressed, false},
		{checksum(compressed), false},
		{checksum(compound(ping, compound(nil, compressed))), false},
	} {
		packet, _ := memberlist.AddLabelHeaderToPacket(tt.message, "kith")
		g.HandlePacket(packet, netip.AddrPort{}, time.Time{})
		if passed := len(g.packets) == 1; passed != tt.passes {
			t.Errorf("packet %d has passed: %v", i, passed)
		}
		if len(g.packets) == 1 {
			<-g.packets
		}
	}
}
