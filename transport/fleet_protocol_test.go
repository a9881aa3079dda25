package transport

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

func headOf(t *testing.T, p packet) []byte {
	t.Helper()
	head, err := p.appendHead(nil)
	if err != nil {
		t.Fatal(err)
	}
	return head
}

// TestInvalidFleetPackets checks which of the packets between a node and a hub are rejected.
func TestInvalidFleetPackets(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{Prefixes: 1}}, func(t *testing.T, h *harness) {
		client := h.engine.open(Remote{})
		from := func(publisher string) Header { return Header{publisherHeader: publisher} }

		for _, tc := range []struct {
			name     string
			to       *fakeConn
			packet   packet
			rejected bool
		}{
			{"a publication", h.accepted, packet{kind: kindRelay, subject: "t", header: from("bravo")}, false},
			{"in another name", h.accepted, packet{kind: kindRelay, subject: "t", header: from("charlie")}, true},
			{"without a name", h.dialed, packet{kind: kindRelay, subject: "t"}, true},
			{"of a client", client, packet{kind: kindRelay, subject: "t", header: from("bravo")}, true},
			{"of a client without a name", client, packet{kind: kindRelay, subject: "t", header: from("")}, true},
			{"a gap in another name", h.accepted, packet{kind: kindGap, subject: "charlie"}, true},
			{"an offer", h.accepted, packet{kind: kindOffer, header: Header{"a": "-1"}}, false},
			{"too many offers", h.accepted, packet{kind: kindOffer, header: Header{"b": "1"}}, true},
			{"a priority that is no number", h.accepted, packet{kind: kindOffer, header: Header{"a": "x"}}, true},
			{"the removal of nothing", h.accepted, packet{kind: kindOffer, header: Header{"z": ""}}, false},
			{"the offer of a client", client, packet{kind: kindOffer, header: Header{"a": "1"}}, true},
			{"the offer of a hub", h.dialed, packet{kind: kindOffer, header: Header{"a": "1"}}, true},
			{"a watch", h.accepted, packet{kind: kindWatch, id: 1, subject: "a"}, false},
			{"the same ID", h.accepted, packet{kind: kindWatch, id: 1, subject: "a"}, true},
			{"too many watches", h.accepted, packet{kind: kindWatch, id: 2, subject: "b"}, true},
			{"the watch of a client", client, packet{kind: kindWatch, id: 1, subject: "a"}, true},
			{"the end of no watch", h.accepted, packet{kind: kindUnwatch, id: 9}, false},
			{"a late report", h.dialed, packet{kind: kindProviders, id: 9, header: Header{"x": "1"}}, false},
			{"a report to a hub", h.accepted, packet{kind: kindProviders, id: 9}, true},
		} {
			synctest.Wait()
			before := h.Stats().Refused
			tc.to.Receive(headOf(t, tc.packet), nil)
			if rejected := h.Stats().Refused > before; rejected != tc.rejected {
				t.Errorf("%s: rejected is %t", tc.name, rejected)
			}
		}
	})
}

// A client gets what the node that it is connected to publishes, and nothing that is passed on.
func TestClientsGetNoRelayedPublications(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.SetRoutes([]Route{{Name: "bravo", Endpoint: "there"}, {Name: "alpha", OnDemand: true}})
		client := h.engine.open(Remote{})
		client.deliver(kindSubscribe, 1, wantsRelayed, "")
		client.heads(t)

		h.accepted.Receive(headOf(t, packet{kind: kindRelay, subject: "t", header: Header{publisherHeader: "bravo"}}), nil)
		if reached, err := h.Publish(t.Context(), "t", nil); reached != 2 || err != nil {
			t.Errorf("the publication has reached %d connections, want the client and the hub: %v", reached, err)
		}
		if got := client.kinds(t); len(got) != 1 || got[0] != kindPublish {
			t.Errorf("the client got %v", got)
		}
	})
}

// A hub reports many changes in few packets, and a removal that follows an addition alone.
func TestHubReportsInBatches(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.accepted.deliver(kindWatch, 1, 0, "sum")
		synctest.Wait()
		h.accepted.heads(t)

		names := []string{"charlie", "delta", "echo"}
		for _, name := range names {
			c := h.engine.open(Remote{Name: name, Incarnation: 1})
			c.Receive(headOf(t, packet{kind: kindOffer, header: Header{"sum": "7", "other": "1"}}), nil)
			if name == "delta" {
				c.Closed(ErrUnreachable)
			}
		}

		time.Sleep(time.Second)
		heads := h.accepted.heads(t)
		if want := (Header{"charlie": "7", "delta": "", "echo": "7"}); len(heads) != 1 || !maps.Equal(heads[0].header(), want) {
			t.Errorf("got %+v, want one report with %v", heads, want)
		}
	})
}
