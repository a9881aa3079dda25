package link

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/base/late"
)

func TestKernelWaitsForLateReader(t *testing.T) {
	meter := late.NewMeter(nil)
	meter.TakeNotice("charlie", late.Max)
	a, _ := open(t, "alpha", func(c *Config) { c.Late = meter })
	b, _ := open(t, "bravo", nil)
	conn, _, err := a.Dial(t.Context(), Call{Addr: b.Addr().String(), Purpose: Gossip})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	var millis int
	rawConn(conn).Control(func(fd uintptr) { millis, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
	if got, want := time.Duration(millis)*time.Millisecond, tcpTimeout+late.RoundTrip*late.Max; got != want {
		t.Errorf("the time-out is %v, want %v (%v)", got, want, err)
	}
}
