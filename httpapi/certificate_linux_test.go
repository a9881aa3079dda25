package httpapi_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
)

// A key from a password manager, as with <(command) in a shell, can be read only once.
func TestKeyFromPipe(t *testing.T) {
	p, cfg := newProgram(t, kith.Config{}), withCertificate(t, nextMonth())
	key, err := os.ReadFile(cfg.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	w.Write(key)
	w.Close()

	cfg.KeyFile = fmt.Sprint("/dev/fd/", r.Fd())
	if cfg.Listener, err = cfg.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := write(t, p.start(t, cfg).URL(), client.WithCAFile(cfg.CertFile)); err != nil {
		t.Error(err)
	}
}
