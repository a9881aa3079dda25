package link

import (
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"testing"
)

// oldHandshake returns a handshake of release 0.2.0 with more fields.
func oldHandshake(fields string) []byte {
	body := `{"v":1,"oldest":1,"cluster":"test","name":"bravo","incarnation":"1a0f3c9e77b","addr":"127.0.0.1:1"` + fields + "}"
	return append(binary.BigEndian.AppendUint16([]byte(magic), uint16(len(body))), body...)
}

func TestOldReleaseDials(t *testing.T) {
	a, _ := open(t, "alpha", nil)
	conn, err := net.Dial("tcp", a.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	if _, err := conn.Write(oldHandshake(`,"for":"raft"`)); err != nil {
		t.Fatal(err)
	}
	answer, err := readHandshake(conn)
	if r := answer.Refused; err != nil || r == nil || r.Code != CodeVersion || !strings.Contains(r.Text, "bravo runs kith 0.2.0") {
		t.Errorf("got %+v, %v", r, err)
	}
}

// TestDialOldRelease: that release closes the connection if it cannot decode the incarnation.
func TestDialOldRelease(t *testing.T) {
	for _, old := range []bool{true, false} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		t.Cleanup(func() { l.Close(); <-done })

		go func() {
			defer close(done)
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				if hello, _ := readHandshake(conn); old && hello.Incarnation == 0 {
					conn.Write(oldHandshake(`,"refused":{"code":"version","text":"update the older one"}`))
				}
				conn.Close()
			}
		}()

		a, _ := open(t, "alpha", nil)
		_, _, err = a.Dial(t.Context(), Call{Name: "bravo", Addr: l.Addr().String(), Purpose: Gossip})
		if err == nil || errors.Is(err, ErrOldRelease) != old {
			t.Errorf("release 0.2.0: %v; got %v", old, err)
		}
	}
}
