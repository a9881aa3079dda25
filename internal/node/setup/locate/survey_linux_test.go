package locate

import (
	"fmt"
	"os"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/disk"
)

// A pipe can be read only once, so the questions of a command must leave it alone.
func TestKeyInPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	key, path := clusterkey.New(), fmt.Sprint("/dev/fd/", r.Fd())
	fmt.Fprintln(w, key.Text())
	w.Close()
	t.Setenv("KITH_KEY_FILE", path)
	t.Setenv("STATE_DIRECTORY", t.TempDir())

	if got := FindLocal("", nil).Key.Path; got != path {
		t.Errorf("a command finds the key %q", got)
	}
	if got := Survey(Settings{}, disk.System{}).GivenKey; got.Key != key {
		t.Errorf("the node has no key: %v", got.Err)
	}
}
