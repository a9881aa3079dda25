package redact_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/redact"
)

func TestURL(t *testing.T) {
	for text, want := range map[string]string{
		"https://example.com:8443/peers.json":  "https://example.com:8443/peers.json",
		"http://[::1]:2033":                    "http://[::1]:2033",
		"unix:///run/redis.sock":               "unix:///run/redis.sock",
		"https://example.com/repo@main/a":      "https://example.com/repo@main/a",
		"10.0.0.1:7000":                        "10.0.0.1:7000",
		"redis://user:hunter2@host/0":          "redis://xxxxx@host/0",
		"https://hunter2@host":                 "https://xxxxx@host",
		"https://host/a?token=hunter2":         "https://host/a?xxxxx",
		"https://host/a#hunter2":               "https://host/a#xxxxx",
		"https://host/a&token=hunter2":         "https://host/a&xxxxx",
		"https://host/?mail=a@b&token=hunter2": "https://xxxxx",
		"redis://:hun/t@r 2%@host":             "redis://xxxxx@host",
		"redis://:hun#ter2@host":               "redis://xxxxx",
		"redis://user:hunter2":                 "redis://xxxxx",
		"redis:/user:hunter2@host":             "xxxxx@host",
		"user:hunter2@host:6379":               "xxxxx@host:6379",
		"host:6379,password=hunter2":           "host:6379,xxxxx",
		"0123456789abcdef0123":                 "xxxxx",
	} {
		if got := redact.URL(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestParseURLQuotesNothing(t *testing.T) {
	for text, want := range map[string]string{
		"redis://:hunter2/x@host":   "percent-encode",
		"redis://:/hunter2@host":    "percent-encode",
		"redis://:hunter2%zz@host":  "percent-encode",
		"redis://user:hunter2":      "invalid host or port",
		"http://host/hunter2%zz":    "invalid escape",
		"http://:hunter2@host\n":    "white space",
		"“http://:hunter2@host”":    "typographic quote",
		`"http://:hunter2@host"`:    "in quotes",
		"'http://:hunter2@host'":    "in quotes",
		`""`:                        "in quotes",
		"10.0.0.1:6379,pwd=hunter2": "scheme",
	} {
		_, err := redact.ParseURL(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}

	if u, err := redact.ParseURL("redis://:a%2Fb@host/1"); err != nil || u.Host != "host" {
		t.Errorf("got %v, %v", u, err)
	}
}

func TestError(t *testing.T) {
	key := clusterkey.New().Text()
	cause := fmt.Errorf("open %s, get http://a:b@host/x?y=z: %q: %w", key, "to\tken", fs.ErrNotExist)

	err := redact.Error(cause, "to\tken")
	const want = `open kith1-xxxxx, get http://xxxxx@host/x?xxxxx: "xxxxx": file does not exist`
	if err.Error() != want || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}

	plain := errors.New("kith1-europe-west-production at http://host/x: refused")
	if got := redact.Error(plain); got != plain {
		t.Errorf("got %v", got)
	}
}

func TestValueAndSecretPath(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("secrets/0123456789abcdef0123", 0o700); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		input              string
		asValue, asSecrets bool // whether Value and SecretPath show it
	}{
		{"token", true, true},
		{"secrets/http-token", true, true},
		{"secrets/0123456789abcdef0123/missing", true, true},
		{"./missing/token", true, true},
		{"production-token.txt", true, true},
		{"node-01.europe.example.com:7000", true, false},
		{"a1b2c3d4e5f6a7b8c9.example.com:7000", true, false},
		{"correct-horse-battery", true, false},
		{"hunter2", true, false},
		{"0123456789abcdef0123456789abcdef", false, false},
		{"MFRGGZDFMZTWQZLKNNWGYZTPOA", false, false},
		{"q2/Lx+9aB/c0dEf1Gh2iJ3k=", false, false},
		{"123e4567-e89b-12d3-a456-426614174000", false, false},
		{"user:hunter2@host", false, false},
		{clusterkey.New().Text(), false, false},
	} {
		if got := redact.Value(c.input); (got == c.input) != c.asValue {
			t.Errorf("Value(%q) = %q", c.input, got)
		}
		if got := redact.SecretPath(c.input); (got == c.input) != c.asSecrets {
			t.Errorf("SecretPath(%q) = %q", c.input, got)
		}
	}
}
