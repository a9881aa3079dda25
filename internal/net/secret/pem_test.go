package secret

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/certs"
)

func TestLoadPEM(t *testing.T) {
	cert, key := certs.New(t, time.Now())
	path := filepath.Join(t.TempDir(), "tls.pem")

	for name, tt := range map[string]struct{ text, kind, want, err string }{
		"both in one file":  {text: key + cert, kind: "CERTIFICATE", want: cert},
		"a chain":           {text: cert + "subject=x\n" + cert, kind: "CERTIFICATE", want: cert + cert},
		"saved on Windows":  {text: "\ufeff" + strings.ReplaceAll(key, "\n", "\r\n"), kind: "PRIVATE KEY", want: key},
		"indented":          {text: "  " + strings.ReplaceAll(cert, "\n", "\n  "), kind: "CERTIFICATE", want: cert},
		"no last line end":  {text: strings.TrimSpace(cert), kind: "CERTIFICATE", want: cert},
		"the wrong file":    {text: cert, kind: "PRIVATE KEY", err: "no private key"},
		"empty":             {kind: "CERTIFICATE", err: "no certificate"},
		"half of the chain": {text: cert + cert[:100], kind: "CERTIFICATE", err: "incomplete"},
		"encrypted":         {text: strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"), kind: "PRIVATE KEY", err: "passphrase"},
	} {
		if err := os.WriteFile(path, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := LoadPEM(path, tt.kind)
		if string(got) != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}

	if _, err := LoadPEM(key, "PRIVATE KEY"); err == nil || strings.Contains(err.Error(), strings.Fields(key)[3]) {
		t.Errorf("the key in place of its path: %v", err)
	}
}
