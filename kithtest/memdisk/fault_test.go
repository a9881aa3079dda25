package memdisk

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
)

func TestHang(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*Disk)
		want error
	}{
		"heal": {(*Disk).Heal, nil},
		"kill": {(*Disk).Kill, ErrGone},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := New()
				fs := d.Mount()
				must(t, fs.MkdirAll("/d"))
				f := create(t, fs, "/d/f")

				d.Hang()
				synced := make(chan error, 1)
				go func() { synced <- f.Sync() }()
				if synctest.Wait(); len(synced) > 0 {
					t.Fatal("Sync has returned")
				}

				c.end(d)
				if err := <-synced; !errors.Is(err, c.want) {
					t.Errorf("Sync = %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestFill(t *testing.T) {
	d := New()
	fs := d.Mount()
	must(t, fs.MkdirAll("/d"))
	f := create(t, fs, "/d/f")

	d.Fill()
	if _, err := f.WriteAt([]byte("x"), 0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("WriteAt = %v", err)
	}
	if _, err := fs.Create("/d/g"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Create = %v", err)
	}

	d.Heal()
	write(t, f, 0, []byte("x"))
}
