package certfile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/kith-go/kith/internal/testutil/certs"
)

func save(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tls")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func der(text string) string {
	block, _ := pem.Decode([]byte(text))
	return string(block.Bytes)
}

func armor(label, der string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: []byte(der)}))
}

func inUTF16(text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = append(data, byte(unit), byte(unit>>8))
	}
	return string(data)
}

// Each form gives both certificates, and the key.
func TestSavedForms(t *testing.T) {
	leaf, key := certs.New(t, time.Now())
	issuer, _ := certs.New(t, time.Now())
	all := leaf + issuer + key
	want := x509.NewCertPool()
	want.AppendCertsFromPEM([]byte(all))

	for name, text := range map[string]string{
		"plain":                all,
		"the key first":        key + leaf + issuer,
		"the key twice":        key + all,
		"CR LF":                strings.ReplaceAll(all, "\n", "\r\n"),
		"UTF-16":               inUTF16(all),
		"byte order marks":     "\ufeff" + leaf + "\ufeff" + issuer + "\ufeff" + key,
		"no last line ends":    strings.TrimSpace(leaf) + strings.TrimSpace(issuer) + "\ufeff" + strings.TrimSpace(key),
		"indented":             "  " + strings.ReplaceAll(all, "\n", "\n\u00a0\t"),
		"in one line":          strings.ReplaceAll(all, "\n", " "),
		"blank lines":          strings.ReplaceAll(all, "\n", "\n\n"),
		"output of openssl":    "0 s:CN=Z\xfcrich\n" + leaf + "---\nBag Attributes\n" + issuer + key,
		"hyphens in a name":    "subject=CN = BACK-END CA\n" + leaf + "--- END of the leaf\n" + issuer + key,
		"parameters":           armor("EC PARAMETERS", "x") + all + armor("DH PARAMETERS", "x"),
		"one is commented out": "#" + strings.ReplaceAll(leaf, "\n", "\n#") + "\n" + all,
	} {
		path := save(t, text)
		if roots, err := new(Reader).Roots(path); err != nil || !roots.Equal(want) {
			t.Errorf("%s: other roots, %v", name, err)
		}
		if pair, err := new(Reader).Pair(path, ""); err != nil || len(pair.Certificate) != 2 || string(pair.Leaf.Raw) != der(leaf) {
			t.Errorf("%s: another chain, %v", name, err)
		}
	}
}

func TestUnusableCertificates(t *testing.T) {
	cert, key := certs.New(t, time.Now())
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	const damaged, notPEM = "damaged or incomplete", "in PEM format"

	for _, tt := range []struct{ text, want string }{
		{"", notPEM},
		{key, notPEM},
		{armor("CERTIFICATE REQUEST", "x"), notPEM},
		{der(cert), notPEM},
		{der(key), notPEM},
		{encode(cert), notPEM},
		{encode(der(cert)), notPEM},
		{armor("PKCS7", "x"), "PKCS7 is not supported"},
		{strings.ReplaceAll(cert, "\n", `\n`), damaged},

		// A good certificate does not hide a bad one.
		{cert + cert[:100], damaged},
		{cert + cert[:14], damaged},
		{cert + cert[:7], damaged},
		{cert[:100] + "\n" + cert, damaged},
		{cert + cert[40:], damaged},
		{cert + "#" + cert, damaged},
		{cert + cert[1:], damaged},
		{cert + strings.ReplaceAll(cert, "-----", "——-"), damaged},
		{cert + "> " + strings.ReplaceAll(cert, "\n", "\n> "), damaged},
		{cert + cert[:40] + "!" + cert[41:], damaged},
		{cert + armor("CERTIFICATE", der(cert)[:90]), "certificate 2: x509"},
		{cert + armor("TRUSTED CERTIFICATE", der(cert)), "TRUSTED CERTIFICATE is not supported"},
		{cert + armor("CERTIFICAT", der(cert)), "CERTIFICAT is not supported"},
		{cert + der(cert), notPEM},
	} {
		path := save(t, tt.text)
		_, ofRoots := new(Reader).Roots(path)
		_, ofPair := new(Reader).Pair(path, save(t, key))
		for _, err := range []error{ofRoots, ofPair} {
			if text := fmt.Sprint(err); !strings.Contains(text, tt.want) || !strings.Contains(text, path) {
				t.Errorf("got %v, want %s", err, tt.want)
			}
		}
	}
}

func TestBundleWithUnsupportedRoot(t *testing.T) {
	good, key := certs.New(t, time.Now())
	other, _ := certs.New(t, time.Now())

	// The serial number follows the version, 3. Its first bit is the sign.
	const versionAndInteger = "\xa0\x03\x02\x01\x02\x02"
	raw := []byte(der(other))
	raw[strings.Index(der(other), versionAndInteger)+len(versionAndInteger)+1] = 0x80
	odd := armor("CERTIFICATE", string(raw))

	want := x509.NewCertPool()
	want.AppendCertsFromPEM([]byte(good))
	for _, bundle := range []string{odd + good, good + odd} {
		if roots, err := new(Reader).Roots(save(t, bundle)); err != nil || !roots.Equal(want) {
			t.Errorf("other roots, %v", err)
		}
	}

	_, alone := new(Reader).Roots(save(t, odd))
	_, inChain := new(Reader).Pair(save(t, good+odd+key), "")
	for _, err := range []error{alone, inChain} {
		if !strings.Contains(fmt.Sprint(err), "negative serial number") {
			t.Errorf("got %v", err)
		}
	}
}

// A revocation list would affect only whom TLS trusts.
func TestRevocationList(t *testing.T) {
	cert, key := certs.New(t, time.Now())
	path := save(t, cert+armor("X509 CRL", "x")+key)

	if _, err := new(Reader).Roots(path); !strings.Contains(fmt.Sprint(err), "revocation") {
		t.Errorf("Roots: %v", err)
	}
	if _, err := new(Reader).Pair(path, ""); err != nil {
		t.Errorf("Pair: %v", err)
	}
}

func TestUnusablePairs(t *testing.T) {
	cert, key := certs.New(t, time.Now())
	other, otherKey := certs.New(t, time.Now())
	ec, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ecDER, _ := x509.MarshalECPrivateKey(ec)

	for _, tt := range []struct{ cert, key, want string }{
		{other + cert, key, "the key of the first certificate"},
		{cert, otherKey, "does not match"},
		{cert, armor("EC PRIVATE KEY", string(ecDER)), "does not match"},
		{cert, cert, "a certificate rather than a key"},
		{cert, der(key), "PEM"},
		{cert, armor("ENCRYPTED PRIVATE KEY", "x"), "passphrase"},
		{cert, armor("PRIVATE KEY", der(key)[:30]), "failed to parse"},
	} {
		_, err := new(Reader).Pair(save(t, tt.cert), save(t, tt.key))
		if _, aboutKey := errors.AsType[*KeyError](err); !strings.Contains(fmt.Sprint(err), tt.want) || !aboutKey {
			t.Errorf("got %v (%T), want %s", err, err, tt.want)
		}
	}

	if _, err := new(Reader).Pair(save(t, cert), key); err == nil || strings.Contains(err.Error(), strings.Fields(key)[3]) {
		t.Errorf("the key in place of its path: %v", err)
	}
}

func TestPipeIsReadOnce(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the test needs /dev/fd of Linux")
	}
	cert, key := certs.New(t, time.Now())
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	w.WriteString(cert + key)
	w.Close()
	path := fmt.Sprint("/dev/fd/", r.Fd())

	var reader Reader
	for range 2 {
		if _, err := reader.Pair(path, ""); err != nil {
			t.Error(err)
		}
	}
	if _, err := new(Reader).Roots(path); !strings.Contains(fmt.Sprint(err), "is a pipe") {
		t.Errorf("another reader: %v", err)
	}
}

// Whatever package pem finds in a file without comments is found too, or the file is refused.
func FuzzParse(f *testing.F) {
	f.Add([]byte(armor("CERTIFICATE", "a") + "text\n" + armor("CERTIFICATE", "b")))
	f.Add([]byte("\x30\x84\x00\x00\x00\x02\x02\x01"))

	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := decode("file", data)
		if err != nil || strings.ContainsAny(string(data), "#\x00") {
			return
		}

		certs := func(text []byte) int {
			return len(slices.DeleteFunc(blocks(text), func(b *pem.Block) bool { return b.Type != "CERTIFICATE" }))
		}
		if got, want := certs(text), certs(data); got < want {
			t.Errorf("%d of %d certificates", got, want)
		}
	})
}
