package secret

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/textfile/savedforms"
)

func savedFile(t *testing.T, data string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestKeySavedForms(t *testing.T) {
	one := clusterkey.New()
	two, _ := one.Rotate()

	for text, want := range map[string]clusterkey.Key{one.Text(): one, "# Zürich\n\n" + two.Text(): two} {
		for _, form := range savedforms.All(text + "\n") {
			path := savedFile(t, string(form.Data))
			if got, err := Load(path); err != nil || got != want || !IsKeyFile(path) {
				t.Errorf("%s: Load or IsKeyFile misreads it: %v", form.Name, err)
			}
			if got, err := clusterkey.Parse(string(form.Data)); err != nil || got != want {
				t.Errorf("%s: Parse misreads it: %v", form.Name, err)
			}
		}
	}
}

func TestKeyErrorsNameCause(t *testing.T) {
	key := clusterkey.New().Text()
	for text, want := range map[string]string{
		"“" + key + "”":                           "typographic quote",
		"\n" + strings.Replace(key, "-", "–", 1):  "typographic dash (U+2013), in line 2",
		`"` + key + `"`:                           "remove the quotes",
		"KEY=" + key:                              "other text before",
		key + " # production":                     "comment on a line of its own",
		key + "\nnext " + key + "\nformer " + key: "in line 3",
		"# no key yet":                            "empty",
		key + strings.Repeat("\n", 4096):          "limit of 4 KiB",
	} {
		_, err := Load(savedFile(t, text))
		if !errors.Is(err, clusterkey.ErrMalformed) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), key[8:20]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTokenSavedForms(t *testing.T) {
	for text, want := range map[string]string{
		"hunter2":                    "hunter2",
		"# production\nhunter2\n#ok": "hunter2",
		"#hunter2":                   "#hunter2",
		"hunter2\u00a0":              "hunter2",
		"hünter2":                    "hünter2",
	} {
		for _, form := range savedforms.All(text + "\n") {
			if got, err := LoadToken(savedFile(t, string(form.Data))); err != nil || got != want {
				t.Errorf("%q, %s: got %q, %v", text, form.Name, got, err)
			}
		}
	}

	if got, err := LoadToken(savedFile(t, "# Z\xfcrich\nhunter2")); err != nil || got != "hunter2" {
		t.Errorf("with a comment in Latin-1: got %q, %v", got, err)
	}
	if got, err := LoadLine(savedFile(t, "Key hunter2\r\n")); err != nil || got != "Key hunter2" {
		t.Errorf("LoadLine: got %q, %v", got, err)
	}
}

func TestTokenErrorsNameCause(t *testing.T) {
	for text, want := range map[string]string{
		" \r\n":                        "is empty",
		"# fill this in":               "is empty",
		"hunter2\nhunter2":             "line 2: the secret must be on one line",
		"\nhunter2 # production":       "line 2 contains white space",
		"Bearer hunter2":               "white space",
		"“hunter2”":                    "line 1 contains a typographic quote",
		"hunter2\xe9":                  "not UTF-8",
		strings.Repeat("hunter2", 1e4): "limit of 64 KiB",
	} {
		path := savedFile(t, text)
		_, err := LoadToken(path)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.30q: got %v, want %q", text, err, want)
		}
	}
}

func TestSecretInPlaceOfPath(t *testing.T) {
	for _, path := range []string{clusterkey.New().Text(), "hunter2", "hunter2/Lx+9aB="} {
		_, keyErr := Load(path)
		_, tokenErr := LoadToken(path)
		for _, err := range []error{keyErr, tokenErr} {
			if !errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), path[:7]) {
				t.Errorf("got %v", err)
			}
		}
	}
}
