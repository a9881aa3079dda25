package endpoint

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAdviceKeepsStateOfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		dir   string
		cause error
		keeps bool
	}{
		{dir, os.ErrPermission, true},
		{dir, os.ErrInvalid, false},
		{filepath.Join(dir, "missing"), os.ErrPermission, false},
	} {
		err := unusableDir(tt.dir, tt.cause)
		if !errors.Is(err, tt.cause) || strings.Contains(err.Error(), "give it and its files") != tt.keeps {
			t.Errorf("%s: %v", tt.dir, err)
		}
	}
}
