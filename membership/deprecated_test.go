package membership

import (
	"testing"
	"time"
)

func TestDeprecatedContacts(t *testing.T) {
	g, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()

	g.SetContacts([]Contact{{Name: "bravo", Addr: "b:1"}, {Name: "alpha", Addr: "a:1"}})
	g.seeds.record(SeedPeer{Name: "bravo", Addr: "b:1"}, ErrLeaving, time.Now())

	got := g.Contacts()
	if len(got) != 2 || got[0].Contact.Name != "alpha" || got[1].Attempts != 1 || got[1].LastError != ErrLeaving {
		t.Errorf("got %+v", got)
	}
	if g.Running() {
		t.Error("running before Start")
	}
}

func TestDeprecatedRunning(t *testing.T) {
	g := startAlone(t, Self{Cluster: "test", Name: "alpha"})
	if !g.Running() {
		t.Error("not running after Start")
	}

	g.Close()
	if g.Running() {
		t.Error("running after Close")
	}
}
