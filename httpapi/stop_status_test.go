package httpapi_test

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

func TestSocketServesOnlyStatusAfterDrain(t *testing.T) {
	s := newProgram(t, kith.Config{}).start(t, httpapi.Config{})
	c, err := client.New("unix:"+s.Socket(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	if err := s.Drain(); err != nil {
		t.Fatal(err)
	}
	if status, err := c.Status(t.Context()); err != nil || status.Name == "" {
		t.Errorf("the status after Drain is %+v, %v", status, err)
	}
	if _, err := c.Nodes(t.Context()); !errors.Is(err, kith.ErrClosed) {
		t.Errorf("another request after Drain returns %v", err)
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(s.Socket()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after Close, the socket is still there: %v", err)
	}
}
