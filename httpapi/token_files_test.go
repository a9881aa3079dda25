package httpapi

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestTokenFilesInPlace writes the token file in place, and checks which token is valid afterwards.
func TestTokenFilesInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		o := Config{TokenFile: filepath.Join(dir, "token"), ReadTokenFile: filepath.Join(dir, "read")}
		save := func(path, text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		save(o.TokenFile, "first-token")
		save(o.ReadTokenFile, "read-token\n")

		opts := Options{Token: "first-token", ReadToken: "read-token", Logger: slog.New(slog.DiscardHandler)}
		api := New(newFake(t), opts)
		problems, stop := o.followTokens(t.Context(), api, opts)
		defer stop()

		status := func(method, token string) int { return statusWithToken(api, method, token) }
		for _, step := range []struct{ text, valid, invalid, problem string }{
			{"sec", "first-token", "sec", "half written"},
			{"second-token", "second-token", "first-token", ""},
			{"", "second-token", "", "empty"},
			{"two words\n", "second-token", "two", "white space"},
			{"read-token\n", "second-token", "", "equal"},
			{"# new\r\nshort\r\n", "short", "second-token", ""},
		} {
			save(o.TokenFile, step.text)
			time.Sleep(10 * time.Second)

			if status("GET", step.valid) != http.StatusOK || status("GET", step.invalid) != http.StatusUnauthorized {
				t.Errorf("%q: want %q valid and %q invalid", step.text, step.valid, step.invalid)
			}
			if code := status("POST", "read-token"); code != http.StatusForbidden {
				t.Errorf("%q: a change with the read token gives %d", step.text, code)
			}
			got := strings.Join(problems(), "; ")
			if !strings.Contains(got, step.problem) || (got == "") != (step.problem == "") {
				t.Errorf("%q: the problems are %q, want %q", step.text, got, step.problem)
			}
		}
	})
}

func statusWithToken(api http.Handler, method, token string) int {
	r, w := httptest.NewRequest(method, "/status", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	api.ServeHTTP(w, r)
	return w.Code
}

// The file can be missing for a moment between the start of the agent and that of its API.
func TestTokenFileMissingAtFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Config{TokenFile: filepath.Join(t.TempDir(), "token")}
		opts := Options{Token: "first-token", Logger: slog.New(slog.DiscardHandler)}
		api := New(newFake(t), opts)
		_, stop := o.followTokens(t.Context(), api, opts)
		defer stop()

		if err := os.WriteFile(o.TokenFile, []byte("second-token\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the new token is valid", func() bool {
			return statusWithToken(api, "GET", "second-token") == http.StatusOK
		})
	})
}
