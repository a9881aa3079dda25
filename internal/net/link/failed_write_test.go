package link

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
)

// A caller that is late for its deadline closes the connection. The other side must see the end, and
// not what looks like forged data.
func TestCloseAfterLateWrite(t *testing.T) {
	key, ended := clusterkey.New(), make(chan error, 1)
	alpha, _ := open(t, "alpha", withKey(key))
	bravo, _ := open(t, "bravo", func(cfg *Config) {
		cfg.Key = key
		cfg.OnStream = func(c net.Conn, _ Hello) {
			defer c.Close()
			_, err := io.ReadAll(c)
			ended <- err
		}
	})

	c, _, err := alpha.Dial(t.Context(), Call{Addr: bravo.Addr().String(), Purpose: Gossip})
	if err != nil {
		t.Fatal(err)
	}

	c.SetDeadline(time.Unix(1, 0))
	if _, err := c.Write([]byte("late")); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a write after the deadline: %v", err)
	}
	c.Close()

	if err := <-ended; err != nil {
		t.Errorf("the other side has read: %v", err)
	}
}
