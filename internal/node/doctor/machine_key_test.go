package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/clusterkey"
)

func TestRootExaminesKeyOfService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	const service = 4321
	path := filepath.Join(t.TempDir(), "key")

	for name, tt := range map[string]struct {
		owner int
		mode  os.FileMode
		users []int
		want  string // in the error
	}{
		"its user":                {service, 0o600, []int{service}, ""},
		"its group":               {0, 0o640, []int{service}, ""},
		"no node is known":        {service, 0o600, nil, ""},
		"readable by all":         {service, 0o644, []int{service}, "chmod 600"},
		"a third user":            {service + 1, 0o600, []int{service}, "another user"},
		"root's node":             {service, 0o600, []int{0}, "another user"},
		"root's node and a group": {0, 0o640, []int{0}, "chmod 440"},
	} {
		err := errors.Join(os.WriteFile(path, []byte(clusterkey.New().Text()), 0o600), os.Chown(path, tt.owner, service), os.Chmod(path, tt.mode))
		if err != nil {
			t.Fatal(err)
		}

		_, file := readKeyFile(Files{NamedKey: path, Users: tt.users}, true)
		if (file.Error == "") != (tt.want == "") || !strings.Contains(file.Error, tt.want) {
			t.Errorf("%s: %+v", name, file)
		}
	}
}
