package credentials

import (
	"errors"
	"os"
	"testing"

	"github.com/kith-go/kith/internal/base/filewatch"
)

// server refuses equal tokens, as httpapi.Handler does.
type server struct{ full, read string }

func (s *server) SetTokens(full, read string) error {
	if full == read {
		return errors.New("the tokens are equal")
	}
	*s = server{full, read}
	return nil
}

// TestRefusedTokenStaysRefused: a token that was refused because the other file held it does not
// become valid later, when its own file no longer holds it.
func TestRefusedTokenStaysRefused(t *testing.T) {
	for _, tt := range []struct {
		name         string
		copiedToFull bool
		full, read   string // valid at the end
		refused      string
	}{
		{"the read token in the file of the full token", true, "full-token", "other-token", "read-token"},
		{"the full token in the file of the read token", false, "other-token", "read-token", "full-token"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			api := &server{"full-token", "read-token"}
			var files Tokens
			files.full, files.read = newFollowedToken("full-token"), newFollowedToken("read-token")
			source, target := &files.full, &files.read
			if tt.copiedToFull {
				source, target = target, source
			}

			files.update(api, target, filewatch.Content{Data: []byte(tt.refused + "\n")})
			files.update(api, target, filewatch.Content{Err: os.ErrNotExist})
			files.update(api, source, filewatch.Content{Data: []byte("other-token\n")})

			if *api != (server{tt.full, tt.read}) {
				t.Errorf("the tokens are %+v", *api)
			}
		})
	}
}
