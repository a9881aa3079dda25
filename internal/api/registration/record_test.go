package registration

import (
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestAddresses(t *testing.T) {
	for address, want := range map[string]string{
		"10.0.0.7:8080":            "10.0.0.7:8080",
		"10.0.0.7:080":             "10.0.0.7:80",
		"[FD00:0::7]:1":            "[fd00::7]:1",
		"[::ffff:10.0.0.7]:80":     "10.0.0.7:80",
		"Web-1.example.com.:65535": "web-1.example.com.:65535",
		"app_web_1:80":             "app_web_1:80",
	} {
		if r, err := New(address, nil); err != nil || r.Address != want {
			t.Errorf("%s: got %q, %v; want %s", address, r.Address, err, want)
		}
	}

	for want, addresses := range map[string][]string{
		"is not host:port": {"", "10.0.0.7", "fd00::7:80", "http://web:80", "http://web", "web:80/path", "unix:/run/a"},
		"needs a port":     {"web:", "web:0", "web:65536", "web:http", "web:-1", "web:+80", "web:80 "},
		"names no host":    {":80", "0.0.0.0:80", "[::]:80", "[::ffff:0.0.0.0]:80"},
		"has a zone":       {"[fe80::1%eth0]:80"},
		"has neither":      {"300.0.0.1:80", "10.0.7:80", " web:80", "a..b:80", "me@web:80", "web\n:80", strings.Repeat("a.", 127) + "a:80"},
	} {
		for _, address := range addresses {
			if _, err := New(address, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", address, err, want)
			}
		}
	}
}

func TestLabels(t *testing.T) {
	for _, tt := range []struct{ name, value, want string }{
		{"zone", "", ""},
		{"_Z9", "größer <als>", ""},
		{"a", strings.Repeat("<", maxLabels-1), ""},
		{"ab", strings.Repeat("<", maxLabels-1), "limit 4096"},
		{"", "a", "needs a name"},
		{"9z", "a", "needs a name"},
		{"app.name", "a", "needs a name"},
		{"zone\n", "a", "needs a name"},
		{"zone", "a\x1b[2J", "control characters"},
		{"zone", "\xff", "not UTF-8"},
	} {
		r, err := New("web:80", map[string]string{tt.name: tt.value})
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q=%.20q: got %v, want %q", tt.name, tt.value, err, tt.want)
		}

		r.Withdrawn = Reason(strings.Repeat("<", 1000))
		if decoded, decodeErr := Decode(r.Encode()); err == nil && !reflect.DeepEqual(decoded, r) {
			t.Errorf("%q does not survive encoding: %v", tt.name, decodeErr)
		}
	}
}

func TestNames(t *testing.T) {
	for name, valid := range map[string]bool{
		"api": true, "9.a_b-C": true, strings.Repeat("a", 128): true,
		"": false, "a/b": false, "..": false, "-a": false, "a b": false, "a\n": false, strings.Repeat("a", 129): false,
	} {
		if err := CheckName(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// TestFormat: other releases and other languages read and write this.
func TestFormat(t *testing.T) {
	const data = `{"address":"web:80","labels":{"zone":"a"},"withdrawn":"busy","since":"2026-01-02T03:04:05Z"}`
	want := Record{"web:80", map[string]string{"zone": "a"}, "busy", false, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	if got := string(want.Encode()); got != data {
		t.Errorf("encoded as %s", got)
	}
	if got, err := Decode([]byte(`{"future":[1],` + data[1:])); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded as %+v, %v", got, err)
	}
}

func FuzzDecode(f *testing.F) {
	for _, data := range []string{
		``, `null`, `[]`, `{}`, `web:80`, `{"address":"web:80","labels":{"a":1}}`, `{"address":"web:80","withdrawn":true}`,
		`{"address":"web:80","padding":"` + strings.Repeat("a", maxRecord) + `"}`,
	} {
		if _, err := Decode([]byte(data)); err == nil {
			f.Errorf("%.60s is accepted", data)
		}
	}
	f.Add([]byte(`{"address":"WEB:80","withdrawn":" \u001b"}`))
	f.Add([]byte(`{"address":"web:80","since":"9999-12-31T23:59:59-23:00"}`))
	f.Add([]byte(`{"address":"web:80","withdrawn":"` + strings.Repeat("ü", 200) + `"}`))

	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Decode(data)
		if err != nil {
			return
		}

		again, err := Decode(r.Encode())
		if err != nil || string(again.Encode()) != string(r.Encode()) {
			t.Errorf("%+v becomes %+v, %v", r, again, err)
		}
		if len(r.Withdrawn) > maxReason || !utf8.ValidString(r.Withdrawn) || strings.ContainsAny(r.Withdrawn, "\n\x1b") {
			t.Errorf("the reason is %q", r.Withdrawn)
		}
	})
}
