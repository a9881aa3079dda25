package bootstrap

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/kithtest/memdisk"
)

func same(a, b Identity) bool { return string(encodeIdentity(a)) == string(encodeIdentity(b)) }

func TestIdentitySurvives(t *testing.T) {
	rec := recordOf(nil, phonetic[:4]...)
	d := freshDisk()
	store := InDirectory(d.Mount(), stateDir, "wal")
	if id, found, err := store.Load(); err != nil || found {
		t.Fatalf("an empty directory has %+v, %v", id, err)
	}
	fresh := Identity{Directory: directoryOf("bravo"), Name: "bravo"}
	bound := fresh
	bound.Promise = rec
	for what, id := range map[string]Identity{"fresh": fresh, "bound": bound, "member": bound.withRecord(rec), "later member": fresh.joined(rec, 12)} {
		if err := store.Save(id); err != nil {
			t.Fatal(err)
		}
		got, found, err := store.Load()
		if err != nil || !found || !same(got, id) {
			t.Errorf("%s: %s became %s, %v", what, encodeIdentity(id), encodeIdentity(got), err)
		}
	}
}

// TestDamagedIdentityIsNotFresh: every changed byte of the file is detected.
func TestDamagedIdentityIsNotFresh(t *testing.T) {
	rec := recordOf(nil, phonetic[:3]...)
	id := Identity{Directory: directoryOf("bravo"), Name: "bravo"}.withRecord(rec)
	good := encodeIdentity(id)
	d := freshDisk()
	fs := d.Mount()
	path := filepath.Join(stateDir, identityFile)
	load := func(b []byte) (Identity, error) {
		if err := disk.WriteFile(fs, path, b); err != nil {
			t.Fatal(err)
		}
		id, _, err := InDirectory(fs, stateDir).Load()
		return id, err
	}
	damaged := func(what string, b []byte) {
		got, err := load(b)
		if err == nil && same(got, id) {
			return // white space, or the case of a digit
		}
		if errors.Is(err, errFormat) && strings.Contains(err.Error(), path) {
			return // as if a newer release had written it: the node does not start
		}
		if damage, ok := errors.AsType[*DamageError](err); !ok || damage.File != path || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want a DamageError", what, err)
		}
	}
	for i := range good {
		for _, flip := range []byte{1, 0x20, 0x80} {
			b := slices.Clone(good)
			b[i] ^= flip
			damaged("a flipped bit", b)
		}
		damaged("a cut", good[:i])
	}
	damaged("nothing", nil)
	flipped := []byte(strings.Replace(string(good), `"format":3`, `"format":1`, 1))
	if _, err := decodeIdentity(flipped); err == nil || errors.Is(err, errFormat) || FormatOf(flipped) != 0 {
		t.Errorf("a flipped bit passes for the format of 0.2.0: %v", err)
	}
	future := strings.Replace(string(good), `"format":3`, `"format":5`, 1)
	damaged("a newer format", []byte(future))
	// Well-formed content that contradicts itself, as a faulty release might write it.
	for what, edit := range map[string]func(*Identity){
		"both":       func(id *Identity) { id.Promise = rec },
		"not in it":  func(id *Identity) { id.Name, id.Directory = "zulu", directoryOf("zulu") },
		"no ID":      func(id *Identity) { id.RaftID = 0 },
		"another ID": func(id *Identity) { id.RaftID = 3 },
		"no name":    func(id *Identity) { id.Name = "" },
	} {
		wrong := id
		edit(&wrong)
		damaged(what, encodeIdentity(wrong))
	}
}

// TestMissingIdentityIsNotFresh: a directory with a log and without an identity is damaged.
func TestMissingIdentityIsNotFresh(t *testing.T) {
	fs := freshDisk().Mount()
	for _, name := range []string{"peers.json", "lock"} {
		if err := disk.WriteFile(fs, filepath.Join(stateDir, name), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, found, err := InDirectory(fs, stateDir, "wal").Load(); found || err != nil {
		t.Errorf("beside other files: %v, %v", found, err)
	}
	if err := fs.MkdirAll(filepath.Join(stateDir, "wal")); err != nil {
		t.Fatal(err)
	}
	b, err := New(Config{Name: "alpha", Peers: peersOf("alpha"), Store: InDirectory(fs, stateDir, "wal")})
	if err != nil {
		t.Fatal(err)
	}
	s := b.State()
	if _, ok := errors.AsType[*DamageError](s.Err); !ok || s.Phase != Lost || !strings.Contains(s.String(), "wal exists") {
		t.Errorf("beside a log: %v, want a DamageError", s)
	}
}

func TestDirectoryOfAnotherNode(t *testing.T) {
	rec := recordOf(nil, phonetic[:3]...)
	fs := freshDisk().Mount()
	store := InDirectory(fs, stateDir)
	fresh := Identity{Directory: directoryOf("bravo"), Name: "bravo"}
	open := func(id Identity) (*Bootstrapper, error) {
		if err := store.Save(id); err != nil {
			t.Fatal(err)
		}
		return New(Config{Name: "alpha", Peers: peersOf(phonetic[:3]...), Store: store})
	}
	if _, err := open(Identity{Directory: fresh.Directory, Name: "bravo", Promise: rec}); err == nil || !strings.Contains(err.Error(), "belongs to bravo") {
		t.Error(err)
	}
	if f, err := open(fresh.withRecord(rec)); err != nil || f.Identity().RaftID != 2 || f.report().Name != "alpha" {
		t.Errorf("a member that was renamed: %v, %v", f.Identity(), err)
	}
	f, err := open(fresh)
	if err != nil || f.Identity().Name != "alpha" || f.Identity().Directory == fresh.Directory {
		t.Errorf("a fresh one: %v, %v", f.Identity(), err)
	}
	if id, _, _ := store.Load(); id.Name != "alpha" {
		t.Errorf("the disk still says %s", id.Name)
	}
}

// TestUnreadableDisk: New fails if the identity cannot be read.
func TestUnreadableDisk(t *testing.T) {
	for _, kind := range []memdisk.Kind{memdisk.Open, memdisk.Read, memdisk.SyncDir} {
		d := freshDisk()
		store := InDirectory(d.Mount(), stateDir)
		if err := store.Save(Identity{Directory: directoryOf("alpha"), Name: "alpha"}); err != nil {
			t.Fatal(err)
		}
		d.Fail(kind, 1, errRefused)
		if _, err := New(Config{Name: "alpha", Peers: peersOf("alpha"), Store: store}); !errors.Is(err, errRefused) {
			t.Errorf("%v: %v", kind, err)
		}
	}
	d := freshDisk()
	d.Fail(memdisk.List, 1, errRefused)
	if _, err := New(Config{Name: "alpha", Peers: peersOf("alpha"), Store: InDirectory(d.Mount(), stateDir)}); !errors.Is(err, errRefused) {
		t.Errorf("list: %v", err)
	}
}

func FuzzDecodeIdentity(f *testing.F) {
	rec := fixed()
	for _, id := range []Identity{{}, {Promise: rec}, Identity{Name: "bravo"}.withRecord(rec)} {
		id.Directory, id.Name = directoryOf("bravo"), "bravo"
		f.Add(encodeIdentity(id))
	}
	f.Add([]byte(`{"format":1,"sha256":"","identity":null}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		id, err := decodeIdentity(b)
		if err != nil {
			return
		}
		if id2, err := decodeIdentity(encodeIdentity(id)); err != nil || !same(id2, id) {
			t.Errorf("%s became %s, %v", encodeIdentity(id), encodeIdentity(id2), err)
		}
	})
}

// TestSetAside: after a crash at any point the directory holds the old state, is damaged, or is empty. The two newest
// states remain.
func TestSetAside(t *testing.T) {
	d := freshDisk()
	store := InDirectory(d.Mount(), stateDir, "log", "member")
	id := Identity{Directory: directoryOf("bravo"), Name: "bravo"}.withRecord(recordOf(nil, phonetic[:3]...))
	fill := func() {
		t.Helper()
		for _, err := range []error{
			store.fs.MkdirAll(filepath.Join(stateDir, "log")), disk.WriteFile(store.fs, filepath.Join(stateDir, "log", "1.wal"), []byte("x")),
			disk.WriteFile(store.fs, filepath.Join(stateDir, "member"), []byte("x")), store.Save(id),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	fill()
	states := map[string]bool{}
	d.OnOp(func(op memdisk.Op) error {
		for seed := range uint64(8) {
			c := d.Clone()
			c.Crash(rand.New(rand.NewPCG(seed, 1)))
			fs := c.Mount()
			got, found, err := InDirectory(fs, stateDir, "log", "member").Load()
			names, _ := fs.List(stateDir)
			switch _, damaged := errors.AsType[*DamageError](err); {
			case damaged:
				states["damaged"] = true
			case err != nil:
				t.Errorf("%v: %v", op, err)
			case !found:
				states["empty"] = true
			case !same(got, id) || !slices.Contains(names, "log") || !slices.Contains(names, "member"):
				t.Errorf("%v: the identity with %q", op, names)
			default:
				states["old"] = true
			}
		}
		return nil
	})
	_, err := store.SetAside()
	store.fs.List(stateDir) // the last state
	d.OnOp(nil)
	if err != nil || len(states) != 3 {
		t.Fatalf("crashes lead to %v; %v", states, err)
	}
	synctest.Test(t, func(t *testing.T) {
		var last string
		for _, pause := range []time.Duration{time.Hour, time.Hour, 0, 0, 0} { // also several in one second
			time.Sleep(pause)
			fill()
			mark, err := store.SetAside()
			if err != nil || mark <= last {
				t.Fatalf("the mark after %q is %q, %v", last, mark, err)
			}
			last = mark
			if err := store.removeOldStates(); err != nil {
				t.Fatal(err)
			}
		}
		names, err := store.fs.List(stateDir)
		if err != nil || len(names) != 2*3 || !slices.ContainsFunc(names, func(s string) bool { return strings.HasPrefix(s, "log.lost-") }) {
			t.Errorf("the directory has %q, %v", names, err)
		}
	})
}
