package inproc_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/inproc"
)

func TestHangUpTakesTheDelayOfItsLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 100 * time.Millisecond
		network := inproc.New(inproc.Options{MinDelay: delay, MaxDelay: delay})
		list := []transport.Address{{Name: "alpha", Endpoint: "a"}, {Name: "bravo", Endpoint: "b"}}
		var both []*transport.Messenger
		for _, a := range list {
			m, err := transport.New(transport.Config{Name: a.Name, Engine: network.Engine(a.Endpoint)})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			m.SetPeers(list)
			both = append(both, m)
		}
		time.Sleep(time.Minute)

		bravo := both[0].Peer("bravo")
		both[1].Close()
		if time.Sleep(delay - time.Millisecond); bravo.Status().State == transport.Down {
			t.Error("the hang-up has overtaken the packets of its link")
		}
		if time.Sleep(2 * time.Millisecond); bravo.Status().State != transport.Down {
			t.Errorf("after the delay, the peer is %v", bravo.Status().State)
		}
	})
}
