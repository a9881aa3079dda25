package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/testutil/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

func TestRetryAfter(t *testing.T) {
	refused := errors.New("refused")
	for n, most := range map[int]time.Duration{
		1: 250 * time.Millisecond, 2: 500 * time.Millisecond, 3: time.Second, 4: 2 * time.Second,
		5: 4 * time.Second, 6: 8 * time.Second, 7: 15 * time.Second, 8: 15 * time.Second, 1 << 30: 15 * time.Second,
	} {
		for range 100 {
			if d := retryAfter(n, refused); d > most || d <= most*3/4 {
				t.Fatalf("after %d failures: %v, want within a quarter below %v", n, d, most)
			}
		}
	}
	for _, err := range []error{ErrNamePending, fmt.Errorf("x: %w", ErrLeaving)} {
		if d := retryAfter(20, err); d != time.Second {
			t.Errorf("%v: %v, want a second, however often", err, d)
		}
	}
}

func TestSeedPeers(t *testing.T) {
	c := newSeedPeers()
	now := time.Now()
	noneMet := func(string) bool { return false }
	a, b := SeedPeer{"a", "10.0.0.1:1"}, SeedPeer{"b", "10.0.0.2:1"}
	refused := errors.New("refused")
	c.set([]SeedPeer{b, a})
	if ready, _ := c.due(now, noneMet, 1); len(ready) != 1 {
		t.Fatalf("one slot, due: %v", ready)
	}
	if ready, _ := c.due(now, noneMet, 5); len(ready) != 1 {
		t.Fatalf("the other one is due, and only that: %v", ready)
	}
	if ready, next := c.due(now, noneMet, 5); len(ready) != 0 || !next.IsZero() {
		t.Fatalf("both are being tried, due: %v, next %v", ready, next)
	}
	if c.allTried() {
		t.Error("nothing has ended yet")
	}
	if n := c.record(a, refused, now); n != 1 {
		t.Errorf("%d failures, want 1", n)
	}
	c.record(b, nil, now)
	if !c.allTried() {
		t.Error("both were tried")
	}
	_, next := c.due(now, noneMet, 5)
	if s := c.states(); s[0].Attempts != 1 || s[0].LastError != refused || !s[0].NextTry.Equal(next) || s[1].Name != "b" || s[1].Attempts != 0 {
		t.Errorf("states: %+v, next %v", s, next)
	}
	// Setting the same list again keeps the state, another address resets it.
	c.set([]SeedPeer{a, b})
	if s := c.states(); s[0].Attempts != 1 {
		t.Error("the state of an unchanged peer was reset")
	}
	moved := SeedPeer{"a", "10.0.0.9:1"}
	c.set([]SeedPeer{moved, b})
	if ready, _ := c.due(now, noneMet, 5); len(ready) != 1 || ready[0] != moved {
		t.Errorf("due %v; want the moved one at once", ready)
	}
	if n := c.record(a, refused, now); n != 0 {
		t.Error("an attempt at the old address counts against the new one")
	}
	c.record(moved, refused, now)
	c.review()
	c.due(now, func(name string) bool { return name == "a" }, 5)
	if s := c.states(); s[0].Attempts != 0 || s[0].LastError != nil {
		t.Errorf("a peer that was met keeps its failures: %+v", s[0])
	}
	c.postpone("a", now)
	if ready, next := c.due(now, noneMet, 5); len(ready) != 0 || next.After(now.Add(pendingRetry)) {
		t.Errorf("one that left is due now: %v, next %v", ready, next)
	}
	c.set(nil)
	if ready, next := c.due(now, noneMet, 5); len(ready) != 0 || !next.IsZero() {
		t.Errorf("%v is due without seed peers", ready)
	}
}

// TestDecodeForeignMeta: members with invalid metadata, or that of another release, are still decoded.
func TestDecodeForeignMeta(t *testing.T) {
	for name, meta := range map[string]string{
		"none": "", "no JSON": "\x81\xa2_i", "garbled": `{"i":"not hexadecimal","p":-1}`, "huge": `{"p":4294967296}`,
	} {
		m := decodeMember(&memberlist.Node{Name: "other", Meta: []byte(meta)})
		if m.Name != "other" || m.Incarnation != 0 || m.PID != 0 || m.Status != StatusAlive {
			t.Errorf("%s: %+v", name, m)
		}
	}
}

func TestTimingFaults(t *testing.T) {
	for name, timing := range map[string]Timing{
		"interval": {ProbeInterval: time.Millisecond}, "timeout": {ProbeTimeout: time.Hour},
		"negative": {ProbeTimeout: -1}, "suspicion": {SuspicionMult: -1},
	} {
		if _, err := New(Config{Timing: timing}); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := New(Config{}); err != nil {
		t.Errorf("the zero Config: %v", err)
	}
}

func TestMemberlistLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		meter := late.NewMeter(nil)
		lines := newMemberlistLog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn})), meter)
		l := log.New(lines, "", 0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go lines.run(ctx)
		say := func(text string, want int) {
			t.Helper()
			l.Print(text)
			synctest.Wait()
			if n := strings.Count(out.String(), "\n"); n != want {
				t.Errorf("after %.60q there are %d warnings, want %d", text, n, want)
			}
		}
		say("[ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=10.0.0.1:1", 1)
		say("[ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=10.0.0.2:2", 1)
		say("[ERR] memberlist: Push/Pull with bravo failed: link: refused", 1)
		say("[WARN] memberlist: Refuting a suspect message (from: x)", 1)
		say("[INFO] serf: EventMemberJoin: a 10.0.0.1", 1)
		say("no level", 1)
		say("[WARN] memberlist: Was able to connect to bravo over TCP but UDP probes failed, network may be misconfigured", 2)
		meter.TakeNotice("charlie", time.Second)
		say("[WARN] memberlist: Was able to connect to charlie over TCP but UDP probes failed, network may be misconfigured", 2)
		// Text that senders choose does not make another kind.
		for i := range 1000 {
			say(fmt.Sprintf("[ERR] memberlist: discarding packet with unacceptable label %q: from=10.0.0.%d:1", fmt.Sprint("label-", i), i), 3)
		}
		for i := range 1000 {
			l.Printf("[ERR] memberlist: %s", strings.Repeat("x", i))
			synctest.Wait()
		}
		say("[ERR] memberlist: yet another kind", warningsPerMinute)
		time.Sleep(time.Minute)
		say("[ERR] memberlist: Decrypt packet failed: again", warningsPerMinute+1)
	})
}

func TestNotStarted(t *testing.T) {
	g, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Leave(t.Context()); !errors.Is(err, ErrClosed) {
		t.Errorf("Leave: %v", err)
	}
	if err := g.Admit(t.Context(), Greeting{Name: "x"}); err != nil {
		t.Errorf("Admit: %v", err)
	}
	if len(g.Members()) != 0 {
		t.Error("it has members")
	}
	g.Close()
	g.Close()
}

func TestValidateTags(t *testing.T) {
	if err := ValidateTags(map[string]string{"zone": "a"}); err != nil {
		t.Errorf("ValidateTags: %v", err)
	}
	if err := ValidateTags(map[string]string{"k": strings.Repeat("v", MaxTags)}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("ValidateTags: %v", err)
	}
}

func TestValidateCluster(t *testing.T) {
	for name, ok := range map[string]bool{
		"kith": true, "zwei Länder": true, strings.Repeat("c", 128): true,
		"": false, strings.Repeat("c", 129): false, "a\nb": false, "\xff": false, "\x1b[31m": false,
	} {
		if err := ValidateCluster(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// startAlone returns a Gossip without a network.
func startAlone(t *testing.T, self Self) *Gossip {
	self.Name, self.Cluster = "me", "red"
	g, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Start(t.Context(), noTransport{}, self); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

// noTransport is a Transport without a network.
type noTransport struct{ Transport }

func (noTransport) Addr() netip.AddrPort { return netip.MustParseAddrPort("10.0.0.1:1") }

// TestLeavingNodeAdmitsNone: a leaving node admits no new members.
func TestLeavingNodeAdmitsNone(t *testing.T) {
	g := startAlone(t, Self{})
	if err := g.Admit(t.Context(), Greeting{Name: "other"}); err != nil {
		t.Errorf("before: %v", err)
	}
	if err := g.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := g.Admit(t.Context(), Greeting{Name: "other"}); !errors.Is(err, ErrLeaving) {
		t.Errorf("after: %v", err)
	}
}

// TestResolveConflict: of two nodes with the same name at least one stays.
func TestResolveConflict(t *testing.T) {
	for _, tc := range []struct {
		mine, theirs   Incarnation
		starting, ends bool
	}{
		{1, 2, false, false}, {2, 1, false, true}, {1, 2, true, true}, {2, 1, true, true},
		{5, 0, false, false}, // unknown is no reason to end
	} {
		g := startAlone(t, Self{Incarnation: tc.mine})
		g.resolveConflict(&NameTakenError{HolderIncarnation: tc.theirs}, tc.starting)
		if ended := len(g.Fatal()) == 1; ended != tc.ends {
			t.Errorf("%d against %d, starting %v: ended %v", tc.mine, tc.theirs, tc.starting, ended)
		}
	}
}

// TestMemberlistConfig: the label that separates clusters and the key that encrypts packets are set.
func TestMemberlistConfig(t *testing.T) {
	g, _ := New(Config{})
	g.self = Self{Name: "me", Cluster: "red", Key: []byte("0123456789abcdef0123456789abcdef")}
	cfg := g.memberlistConfig(nil)
	if cfg.Label != "red" || string(cfg.SecretKey) != string(g.self.Key) || !cfg.GossipVerifyIncoming || !cfg.GossipVerifyOutgoing ||
		cfg.SkipInboundLabelCheck || cfg.DeadNodeReclaimTime == 0 {
		t.Errorf("label %q, key %d bytes, verify %v %v, skip %v, reclaim %v", cfg.Label, len(cfg.SecretKey),
			cfg.GossipVerifyIncoming, cfg.GossipVerifyOutgoing, cfg.SkipInboundLabelCheck, cfg.DeadNodeReclaimTime)
	}
}

// TestMetaFits: the largest tags leave room for the rest of a member's meta.
func TestMetaFits(t *testing.T) {
	tags := map[string]string{"k": strings.Repeat("v", MaxTags-len(`{"k":""}`))}
	g := startAlone(t, Self{PID: 1 << 31, Incarnation: 1 << 63, MessagePort: 65535, Version: "v0.3.0-rc.1+dirty", Tags: tags})
	if m := g.Members()[0]; !maps.Equal(m.Tags, tags) || m.PID != 1<<31 || m.MessagePort != 65535 || !m.Local {
		t.Errorf("the member is %+v", m)
	}
}

// TestLongVersionLeavesRoomForTags: tags and a zone that fit beside a short version fit beside any.
func TestUpgradeLeavesRoomForTags(t *testing.T) {
	self := Self{PID: 1, Incarnation: 1, Version: "1.0.0", Zone: strings.Repeat("z", 63)}
	before := startAlone(t, self)

	self.Tags = map[string]string{"k": strings.Repeat("v", MaxTags)}
	for before.checkSize(self.Tags) != nil {
		self.Tags["k"] = self.Tags["k"][1:]
	}

	self.Version = "1.10.0-rc.1"
	if m := startAlone(t, self).Members()[0]; !maps.Equal(m.Tags, self.Tags) || m.Version != self.Version {
		t.Errorf("after the upgrade, the member is %+v", m)
	}
}
