package membership

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
)

// at returns the payload of a node on the first axis, x seconds from the origin, after edits.
func at(x float64, edits ...func(*coordinate.Coordinate)) []byte {
	c := &coordinate.Coordinate{Vec: make([]float64, dimensions), Error: 0.25}
	c.Vec[0] = x
	for _, edit := range edits {
		edit(c)
	}
	return encodeCoordinate(c)
}

func invalidPayloads() map[string][]byte {
	return map[string][]byte{
		"none":              nil,
		"garbage":           []byte("\x01garbage"),
		"another version":   append([]byte{2}, at(0.01)[1:]...),
		"fewer dimensions":  at(0.01)[:len(at(0))-8],
		"more dimensions":   append(at(0.01), make([]byte, 8)...),
		"NaN":               at(math.NaN()),
		"infinite":          at(math.Inf(-1)),
		"huge":              at(1e300),
		"negative height":   at(0.01, func(c *coordinate.Coordinate) { c.Height = -0.001 }),
		"huge height":       at(0.01, func(c *coordinate.Coordinate) { c.Height = 1e9 }),
		"negative error":    at(0.01, func(c *coordinate.Coordinate) { c.Error = -1.5 }),
		"NaN as error":      at(0.01, func(c *coordinate.Coordinate) { c.Error = math.NaN() }),
		"huge adjustment":   at(0.01, func(c *coordinate.Coordinate) { c.Adjustment = -1e9 }),
		"implausibly far":   at(9),
		"implausibly high":  at(0.01, func(c *coordinate.Coordinate) { c.Height = 5 }),
		"far, but adjusted": at(9, func(c *coordinate.Coordinate) { c.Adjustment = -8.95 }),
	}
}

// probed is a Gossip whose probes the test answers.
type probed struct{ delegate }

func newProbed(t testing.TB, names ...string) probed {
	g, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	g.self.Name = "self"

	p := probed{delegate{g}}
	for _, name := range append(names, "self") {
		p.NotifyJoin(&memberlist.Node{Name: name})
	}
	return p
}

func (p probed) answer(name string, rtt time.Duration, payload []byte) {
	p.NotifyPingComplete(&memberlist.Node{Name: name}, rtt, payload)
}

func TestPayloadFormat(t *testing.T) {
	payload := at(1, func(c *coordinate.Coordinate) { c.Adjustment, c.Height = -2, 0.5 })
	want := "01" + "3ff0000000000000" + strings.Repeat("00", 7*8) +
		"3fd0000000000000" + "c000000000000000" + "3fe0000000000000"
	if got := hex.EncodeToString(payload); got != want {
		t.Errorf("the payload is\n%s, want\n%s", got, want)
	}
}

func TestInvalidCoordinatesAreDropped(t *testing.T) {
	for name, payload := range invalidPayloads() {
		p := newProbed(t, "good", "bad")
		p.answer("good", 10*time.Millisecond, at(0.01))
		p.answer("bad", 10*time.Millisecond, at(-0.01))
		before := p.AckPayload()

		for range 10 {
			p.answer("bad", 7*time.Millisecond, payload)
		}
		if !bytes.Equal(p.AckPayload(), before) {
			t.Errorf("%s: this node's coordinate has changed", name)
		}
		if rtt, err := p.EstimateRTT("good", "bad"); !errors.Is(err, ErrNoCoordinate) {
			t.Errorf("%s: the estimate is %v, %v", name, rtt, err)
		}
		if rtt, ok := p.RTT("bad"); !ok || rtt != 7*time.Millisecond {
			t.Errorf("%s: RTT is %v, %v; want the time of the probe", name, rtt, ok)
		}
	}
}

// TestNodeFollowsTheMajority: coordinates that have drifted apart come together again.
func TestNodeFollowsTheMajority(t *testing.T) {
	p := newProbed(t, "near", "far1", "far2")
	p.answer("near", time.Millisecond, at(0.001))
	for range 200 {
		p.answer("far1", 10*time.Millisecond, at(3))
		p.answer("far2", 10*time.Millisecond, at(3.001))
		p.answer("near", time.Millisecond, at(0.001))
	}

	if rtt, err := p.EstimateRTT("self", "far1"); err != nil || rtt > 20*time.Millisecond {
		t.Errorf("the estimate is %v, %v; want about 10ms", rtt, err)
	}
}

func TestEstimateRTT(t *testing.T) {
	p := newProbed(t, "a", "b", "new")
	if _, err := p.EstimateRTT("self", "a"); !errors.Is(err, ErrNoCoordinate) {
		t.Errorf("before the first probe: %v", err)
	}
	p.answer("a", 10*time.Millisecond, at(0.125))
	p.answer("b", 10*time.Millisecond, at(-0.125))
	p.answer("new", 10*time.Millisecond, newProbed(t).AckPayload())

	for _, c := range []struct {
		a, b string
		rtt  time.Duration
		err  error
	}{
		{"a", "b", 250 * time.Millisecond, nil},
		{"b", "a", 250 * time.Millisecond, nil},
		{"new", "new", 0, nil},
		{"a", "new", 0, ErrNoCoordinate},
		{"a", "other", 0, ErrUnknownMember},
		{"", "", 0, ErrUnknownMember},
	} {
		if rtt, err := p.EstimateRTT(c.a, c.b); rtt != c.rtt || !errors.Is(err, c.err) {
			t.Errorf("%q to %q: %v, %v; want %v, %v", c.a, c.b, rtt, err, c.rtt, c.err)
		}
	}
}

func TestCoordinatesAreForgotten(t *testing.T) {
	leaving := &memberlist.Node{Name: "a", Meta: []byte(`{"l":true}`)}
	for name, depart := range map[string]func(probed){
		"left":      func(p probed) { p.NotifyLeave(leaving) },
		"restarted": func(p probed) { p.NotifyUpdate(&memberlist.Node{Name: "a", Meta: []byte(`{"i":"2"}`)}) },
		"late answer": func(p probed) {
			p.NotifyLeave(leaving)
			p.answer("a", time.Millisecond, at(0.001))
		},
	} {
		p := newProbed(t, "a")
		p.answer("a", time.Millisecond, at(0.001))
		depart(p)

		_, err := p.EstimateRTT("self", "a")
		if _, ok := p.RTT("a"); ok || !errors.Is(err, ErrNoCoordinate) || len(p.coordinates.members) != 0 {
			t.Errorf("%s: %v, and %d coordinates are left", name, err, len(p.coordinates.members))
		}
	}
}

// FuzzCoordinatePayload: whatever a member sends, this node's coordinate and estimates stay valid.
func FuzzCoordinatePayload(f *testing.F) {
	f.Add(at(0.01), int64(time.Millisecond))
	for _, payload := range invalidPayloads() {
		f.Add(payload, int64(time.Millisecond))
	}

	f.Fuzz(func(t *testing.T, payload []byte, rtt int64) {
		if c := decodeCoordinate(payload); c != nil && !bytes.Equal(encodeCoordinate(c), payload) {
			t.Fatalf("%+v has another encoding", c)
		}

		p := newProbed(t, "a")
		for range 5 {
			p.answer("a", time.Duration(rtt), payload)
			if decodeCoordinate(p.AckPayload()) == nil {
				t.Fatalf("this node's coordinate is %+v", p.coordinates.own)
			}
			if estimate, _ := p.EstimateRTT("self", "a"); estimate < 0 || estimate > 2*time.Minute {
				t.Fatalf("the estimate is %v", estimate)
			}
		}
	})
}
