package kithcertmagic

import "testing"

func TestGuards(t *testing.T) {
	for _, tt := range []struct {
		lock, file string
		want       bool
	}{
		{"issue_cert_a.test", "certificates/ca/a.test/a.test.key", true},
		{"issue_cert_a.test", "certificates/ca/a.test", true},
		{"issue_cert_a.test", "acme/ca/challenge_tokens/a.test.json", true},
		{"issue_cert_*.a.test", "certificates/ca/wildcard_.a.test/wildcard_.a.test.crt", true},
		{"issue_cert_bücher.test", "certificates/ca/xn--bcher-kva.test/xn--bcher-kva.test.crt", true},
		{"issue_cert_::1", "certificates/ca/--1/--1.crt", true},

		{"issue_cert_a.test", "certificates/ca/www.a.test/www.a.test.key", false},
		{"issue_cert_a.test", "certificates/ca/a.test.net/a.test.net.json", false},
		{"issue_cert_a.test", "rw_test_1", false},

		{"register_acme_account", "acme/ca/users/default/default.key", true},
		{"storage_clean", "certificates/ca/a.test", true},
		{"of the program", "any/file", true},
	} {
		if got := guards(tt.lock, tt.file); got != tt.want {
			t.Errorf("guards(%q, %q) = %v", tt.lock, tt.file, got)
		}
	}
}
