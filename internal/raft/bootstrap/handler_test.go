package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/kithtest/memdisk"
)

// bootstrapperWith returns the bootstrapper of a node named bravo whose directory holds id, and its disk.
func bootstrapperWith(t testing.TB, id Identity) (*Bootstrapper, *memdisk.Disk) {
	t.Helper()
	d := freshDisk()
	id.Directory, id.Name = directoryOf("bravo"), "bravo"
	if id.Record != nil {
		id = id.withRecord(id.Record)
	}
	store := InDirectory(d.Mount(), stateDir)
	if err := store.Save(id); err != nil {
		t.Fatal(err)
	}
	f, err := New(Config{
		Name: "bravo", Peers: peersOf(phonetic[:4]...), Store: store,
		Ask: func(context.Context, string, []byte) ([]byte, error) { return nil, errRefused },
		Admit: func(_ context.Context, name string, pid uint32, directory string) (uint64, error) {
			switch {
			case name == "hotel":
				return 0, ErrNotMember
			case directory == directoryOf("later"):
				return 0, errors.New("no leader")
			}
			return 40 + uint64(pid), nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return f, d
}

func TestAnswers(t *testing.T) {
	rec := recordOf(nil, phonetic[:4]...)
	other := recordOf(nil, phonetic[:3]...)
	without := recordOf([]string{"alpha", "charlie"}, phonetic[:4]...)
	foreign := recordOf(nil, "bravo", "xray", "zulu")
	for name, tc := range map[string]struct {
		id   Identity
		edit func(*message)
		ask  kind
		rec  *Record
		from string // the sender; alpha if empty
		want kind
		text string
		now  Identity // afterwards, but for directory and name
	}{
		"hello":                        {ask: hello, want: granted},
		"promise":                      {ask: promise, rec: rec, want: granted, now: Identity{Promise: rec}},
		"promise again":                {id: Identity{Promise: rec}, ask: promise, rec: rec, want: granted, now: Identity{Promise: rec}},
		"promise, a member of it":      {id: Identity{Record: rec}, ask: promise, rec: rec, want: granted, now: Identity{RaftID: 2, Record: rec}},
		"promise two":                  {id: Identity{Promise: rec}, ask: promise, rec: other, want: refused, text: "it has promised", now: Identity{Promise: rec}},
		"promise, a member of another": {id: Identity{Record: rec}, ask: promise, rec: other, want: refused, text: "it belongs to", now: Identity{RaftID: 2, Record: rec}},
		"promise, does not require it": {ask: promise, rec: without, want: refused, text: "does not include both"},
		"promise, asker unlisted":      {ask: promise, rec: foreign, from: "xray", want: refused, text: "xray is not a voter"},
		"promise, asker a learner":     {ask: promise, rec: rec, from: "delta", want: refused, text: "does not include both"},
		"promise, nothing":             {ask: promise, want: refused, text: "has no record"},
		"commit":                       {id: Identity{Promise: rec}, ask: commit, rec: rec, want: granted, now: Identity{RaftID: 2, Record: rec}},
		"commit again":                 {id: Identity{Record: rec}, ask: commit, rec: rec, want: granted, now: Identity{RaftID: 2, Record: rec}},
		"commit, not promised":         {ask: commit, rec: rec, want: refused, text: "not promised"},
		"commit another":               {id: Identity{Promise: rec}, ask: commit, rec: other, want: refused, text: "not promised", now: Identity{Promise: rec}},
		"join, not a member":           {id: Identity{Promise: rec}, ask: admit, rec: rec, from: "delta", want: refused, text: "does not belong", now: Identity{Promise: rec}},
		"join":                         {id: Identity{Record: rec}, ask: admit, rec: rec, from: "delta", want: granted, now: Identity{RaftID: 2, Record: rec}},
		"join another":                 {id: Identity{Record: rec}, ask: admit, rec: other, from: "delta", want: refused, text: "does not belong", now: Identity{RaftID: 2, Record: rec}},
		"join, not listed":             {id: Identity{Record: rec}, ask: admit, rec: rec, from: "hotel", want: notListed, text: "add it to the peers file", now: Identity{RaftID: 2, Record: rec}},
		"join without a PID": {id: Identity{Record: rec}, ask: admit, rec: rec, from: "delta", want: refused, text: "PID", now: Identity{RaftID: 2, Record: rec},
			edit: func(q *message) { q.From.Plan = newPlan(peersOf("zulu"), nil) }},
		"join, no majority": {id: Identity{Record: rec}, ask: admit, rec: rec, from: "delta", want: later, text: "no leader", now: Identity{RaftID: 2, Record: rec},
			edit: func(q *message) { q.From.Directory = directoryOf("later") }},
		"to a lost directory": {ask: promise, rec: rec, want: refused, text: "for another node",
			edit: func(q *message) { q.ToDirectory = directoryOf("old") }},
		"to another name": {ask: promise, rec: rec, want: refused, text: "for another node", edit: func(q *message) { q.To = "charlie" }},
		"a forged record": {ask: promise, rec: rec, want: refused, text: "wrong hash", edit: func(q *message) {
			forged := *rec
			forged.ClusterID = newID()
			q.Record = &forged
		}},
		"another sender":   {ask: hello, want: refused, text: "as its sender", edit: func(q *message) { q.From.Name = "charlie" }},
		"a future version": {ask: hello, want: refused, text: "version 4", edit: func(q *message) { q.Version = 4 }},
		"unknown request":  {ask: "unknown", rec: rec, want: refused, text: "unknown request"},
		"no directory":     {ask: hello, want: refused, text: "name or directory", edit: func(q *message) { q.From.Directory = "" }},
	} {
		t.Run(name, func(t *testing.T) {
			f, d := bootstrapperWith(t, tc.id)
			from := tc.from
			if from == "" {
				from = "alpha"
			}
			q := message{
				Version: protocolVersion, Kind: tc.ask, To: "bravo", ToDirectory: directoryOf("bravo"), Record: tc.rec,
				From: report{Name: from, Directory: directoryOf(from), Plan: newPlan(peersOf(phonetic...), nil), Promise: tc.rec},
			}
			if tc.edit != nil {
				tc.edit(&q)
			}
			a, err := decodeMessage(f.Answer(t.Context(), from, q.encode()))
			if err != nil || a.Kind != tc.want || !strings.Contains(a.Text, tc.text) || tc.text == "" && a.Text != "" {
				t.Errorf("%s %q, %v; want %s %q", a.Kind, a.Text, err, tc.want, tc.text)
			}
			tc.now.Directory, tc.now.Name = directoryOf("bravo"), "bravo"
			kept, _, err := InDirectory(d.Mount(), stateDir).Load()
			for what, id := range map[string]Identity{"the disk": kept, "the bootstrapper": f.Identity()} {
				if id.Formed = 0; err != nil || !same(id, tc.now) {
					t.Errorf("%s has %s, %v; want %s", what, encodeIdentity(id), err, encodeIdentity(tc.now))
				}
			}
			if admitted := a.Kind == granted && tc.ask == admit; admitted && a.RaftID != 44 || !admitted && a.RaftID != 0 {
				t.Errorf("it admitted member %d", a.RaftID)
			}
			if a.Kind == granted && (!a.From.Promise.Same(tc.now.Promise) && tc.now.Promise != nil || !a.From.Record.Same(tc.now.Record) && tc.now.Record != nil) {
				t.Errorf("it reports %s", a.encode())
			}
		})
	}
}

// TestAnswerEndsWithContext: a request fails when its context ends while the disk hangs.
func TestAnswerEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := recordOf(nil, phonetic[:4]...)
		f, d := bootstrapperWith(t, Identity{})
		release := make(chan struct{})
		d.OnOp(func(op memdisk.Op) error { <-release; return nil })
		q := message{Version: protocolVersion, Kind: promise, To: "bravo", ToDirectory: directoryOf("bravo"), Record: rec,
			From: report{Name: "alpha", Directory: directoryOf("alpha"), Plan: f.plan, Promise: rec}}
		first := make(chan []byte)
		go func() { first <- f.Answer(context.Background(), "alpha", q.encode()) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if a, err := decodeMessage(f.Answer(ctx, "alpha", q.encode())); err != nil || a.Kind != later || a.From.Promise != nil {
			t.Errorf("the second: %+v, %v", a, err)
		}
		q.Kind = hello
		if a, err := decodeMessage(f.Answer(ctx, "alpha", q.encode())); err != nil || a.Kind != granted || a.From.Promise != nil {
			t.Errorf("a hello, before the promise is durable: %+v, %v", a, err)
		}
		close(release)
		if a, err := decodeMessage(<-first); err != nil || a.Kind != granted || !a.From.Promise.Same(rec) {
			t.Errorf("the first: %+v, %v", a, err)
		}
	})
}

// fixed is a record that is the same in every process of a fuzzing run.
func fixed() *Record {
	rec := recordOf(nil, phonetic[:4]...)
	rec.ClusterID = directoryOf("fixed")
	rec.Hash = rec.hash()
	return rec
}

func FuzzAnswer(f *testing.F) {
	rec := fixed()
	for _, v := range []kind{hello, promise, commit, admit} {
		f.Add(0, message{Version: protocolVersion, Kind: v, To: "bravo", ToDirectory: directoryOf("bravo"), Record: rec,
			From: report{Name: "alpha", Directory: directoryOf("alpha"), Plan: newPlan(peersOf(phonetic[:4]...), nil), Promise: rec}}.encode())
	}
	f.Add(1, []byte(`{"v":1,"kind":"commit","from":{"name":"alpha"},"record":{"members":[{}]}}`))
	f.Add(2, []byte(`null`))
	f.Fuzz(func(t *testing.T, kind int, b []byte) {
		ids := []Identity{{}, {Promise: rec}, {Record: rec}}
		b0, _ := bootstrapperWith(t, ids[(kind%3+3)%3])
		before := b0.Identity()
		a, err := decodeMessage(b0.Answer(t.Context(), "alpha", b))
		if err != nil {
			t.Fatalf("invalid response: %v", err)
		}
		now := b0.Identity()
		if a.Kind != granted && !same(now, before) {
			t.Errorf("it %s, and changed %s to %s", a.Kind, encodeIdentity(before), encodeIdentity(now))
		}
		if err := now.check(); err != nil {
			t.Errorf("an identity that would not load: %v", err)
		}
		if before.Record != nil && !before.Record.Same(now.Record) || before.Promise != nil && !before.Promise.Same(now.Promise) && !before.Promise.Same(now.Record) {
			t.Errorf("a broken promise: %s became %s", encodeIdentity(before), encodeIdentity(now))
		}
	})
}

func FuzzDecodeMessage(f *testing.F) {
	rec := fixed()
	f.Add(message{Version: protocolVersion, Kind: granted, From: report{Name: "alpha", Directory: directoryOf("alpha"),
		Plan: newPlan(peersOf(phonetic[:4]...), []string{"alpha", "bravo"}), Record: rec}}.encode())
	f.Add([]byte(`{"v":1,"from":{"name":"alpha","directory":"00000000000000000000000000000000","plan":{"peers":null}}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := decodeMessage(b)
		if err != nil {
			return
		}
		// Whatever peers report, decide does not panic.
		p := newPlan(peersOf(phonetic[:4]...), nil)
		for _, self := range phonetic[:4] {
			for _, promise := range []*Record{nil, rec} {
				r := round{plan: p, id: Identity{Name: self, Directory: directoryOf(self), Promise: promise}, reports: map[string]report{}}
				for _, name := range phonetic[:4] {
					if name != self {
						r.reports[name] = a.From
					}
				}
				r.decide()
			}
		}
		if _, err := json.Marshal(a); err != nil {
			t.Error(err)
		}
	})
}
