package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/kith-go/kith/kithtype"
)

// These lists can work, so their addresses must not make kith doctor fail.
func TestLocalAddressIsNotice(t *testing.T) {
	for name, entries := range map[string]string{
		"a machine and a routed guest": `{"pid": 1, "name": "a", "ip_address": "192.168.122.1", "port": 6000},
			{"pid": 2, "name": "b", "ip_address": "10.0.0.2", "port": 6000}`,
		"one machine": `{"pid": 1, "name": "a", "domain": "localhost", "port": 6001},
			{"pid": 2, "name": "b", "ip_address": "10.0.0.1", "port": 6002},
			{"pid": 3, "name": "c", "hostname": "machine", "port": 6003}`,
	} {
		path := filepath.Join(t.TempDir(), "peers.json")
		if err := os.WriteFile(path, []byte(`{"replicas": [`+entries+`]}`), 0o600); err != nil {
			t.Fatal(err)
		}

		files := Files{Named: path}
		files.Local.Key.Path = filepath.Join(t.TempDir(), "key")
		findings := slices.DeleteFunc(ExamineFiles(files), func(f kithtype.Finding) bool { return f.Level == kithtype.LevelOK })
		if len(findings) != 1 || findings[0].Level != kithtype.LevelNotice {
			t.Errorf("%s: got %v, want one notice", name, findings)
		}
	}
}
