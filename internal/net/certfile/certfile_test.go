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
	second := fmt.Sprint("line ", strings.Count(cert, "\n")+1)
	const pkcs7 = "\x30\x80" + pkcs7Start + "\x02"

	for _, tt := range []struct{ text, want string }{
		{"", "no certificate in PEM format"},
		{key, "only a private key"},
		{armor("CERTIFICATE REQUEST", "x"), "only a block of the type CERTIFICATE REQUEST"},

		{der(cert), "a certificate in DER"},
		{der(key), "a private key in DER"},
		{der(cert)[:100], "seems to be DER"},
		{"\x30\x82\x04\x00\x02\x01\x03\x30\x82", "PKCS #12"},
		{"\x30\x80\x02\x01\x03\x30\x80\x06", "PKCS #12"},
		{pkcs7, "PKCS #7"},
		{armor("PKCS7", pkcs7), "PKCS #7"},
		{armor("CERTIFICATE", pkcs7), "PKCS #7"},
		{"\xfe\xed\xfe\xed\x00\x00\x00\x02", "Java key store"},
		{encode(cert), "base64 -d"},
		{encode(der(cert)), "without the lines"},
		{strings.ReplaceAll(cert, "\n", `\n`), "in place of line ends"},

		// A good certificate does not hide a bad one.
		{cert + cert[:100], second + " begins a PEM block that is incomplete"},
		{cert + cert[:14], second + " begins a PEM block that is incomplete"},
		{cert[:100] + "\n" + cert, "line 1 begins a PEM block that is incomplete"},
		{cert + cert[40:], "no BEGIN line"},
		{cert + "#" + cert, "no BEGIN line"},
		{cert + cert[1:], second + " is damaged"},
		{cert + strings.ReplaceAll(cert, "-----", "——-"), second + " is damaged"},
		{cert + "> " + cert, second + " has text before"},
		{cert + cert[:40] + "!" + cert[41:], second + ": the PEM block is damaged"},
		{cert + armor("CERTIFICATE", der(cert)[:90]), second + ": the certificate is damaged"},
		{cert + armor("TRUSTED CERTIFICATE", der(cert)), second + ": a TRUSTED CERTIFICATE"},
		{cert + armor("CERTIFICAT", der(cert)), "CERTIFICAT is not supported"},
		{cert + der(cert), "binary"},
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

	if _, err := new(Reader).Roots(save(t, cert+armor("X509 CRL", "x"))); !strings.Contains(fmt.Sprint(err), "revocation") {
		t.Errorf("with a revocation list: %v", err)
	}
}

func TestUnusablePairs(t *testing.T) {
	cert, key := certs.New(t, time.Now())
	other, otherKey := certs.New(t, time.Now())
	ec, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ecDER, _ := x509.MarshalECPrivateKey(ec)

	for _, tt := range []struct {
		cert, key, want string
		aboutKey        bool
	}{
		{other + cert, key, "wrong order: the key belongs to certificate 2 of 2", false},
		{cert, otherKey, "does not match", false},
		{cert, armor("EC PRIVATE KEY", string(ecDER)), "does not match", false},
		{cert, cert, "no private key in PEM format, only a certificate", true},
		{cert, key + otherKey, "two private keys", true},
		{cert, der(key), "a private key in DER", true},
		{cert, armor("ENCRYPTED PRIVATE KEY", "x"), "passphrase", true},
		{cert, strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1), "passphrase", true},
		{cert, armor("OPENSSH PRIVATE KEY", "x"), "SSH", true},
		{cert, armor("PRIVATE KEY", der(key)[:30]), "damaged", true},
	} {
		_, err := new(Reader).Pair(save(t, tt.cert), save(t, tt.key))
		if _, aboutKey := errors.AsType[*KeyError](err); !strings.Contains(fmt.Sprint(err), tt.want) || aboutKey != tt.aboutKey {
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
		got, err := parse("file", data)
		if err != nil || strings.ContainsAny(string(data), "#\x00") {
			return
		}

		found := 0
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				found++
			}
		}
		if len(got.certs) < found {
			t.Errorf("%d of %d certificates", len(got.certs), found)
		}
	})
}
