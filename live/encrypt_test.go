package live_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

// encrypt returns the option for a keyring whose keys each repeat one byte.
func encrypt(keys ...byte) []live.Option {
	var secrets [][]byte
	for _, key := range keys {
		secrets = append(secrets, bytes.Repeat([]byte{key}, 32))
	}

	keyring, err := kv.NewKeyring(secrets...)
	if err != nil {
		panic(err)
	}
	return []live.Option{live.Encrypt(keyring)}
}

func TestEncryptHidesTopicsAndData(t *testing.T) {
	for _, opts := range [][]live.Option{nil, encrypt(1)} {
		runSite(t, siteOptions{hub: func(string) []live.Option { return opts }}, func(s *site) {
			b := s.open("bravo", "secret topic")
			s.publish("alpha", "secret topic", "secret data")
			s.expect(b, reload, "secret data")

			stored, err := s.Node("alpha").KV().Get(s.ctx, hubKey)
			s.must(err)
			if readable := bytes.Contains(stored.Value, []byte("secret")); readable != (opts == nil) {
				s.t.Errorf("with %d options, the value is %q", len(opts), stored.Value)
			}
			if s.log.count("secret") > 0 {
				s.t.Error("the log has a topic or data")
			}
		})
	}
}

func TestKeyRotationCausesNoReload(t *testing.T) {
	long.Costly(t)
	current := encrypt(1)
	runSite(t, siteOptions{hub: func(string) []live.Option { return current }}, func(s *site) {
		b, want := newTab("t"), []string{reload}
		s.keepOpen(b, voters...)
		time.Sleep(time.Second)

		for _, current = range [][]live.Option{encrypt(1, 2), encrypt(2, 1), encrypt(2)} {
			for _, name := range voters {
				s.stop(name)
				s.restart(name)
				s.publish(name, "t", name)
				want = append(want, name)
				time.Sleep(10 * time.Second)
			}
		}
		s.expect(b, want...)
		if s.log.count("cannot read an event") > 0 {
			s.t.Error("a replica has warned of an event")
		}
	})
}

// A second write of a value would publish its events again.
func TestReencryptRepeatsNoEvent(t *testing.T) {
	oldKey, newKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	opts := map[string][]live.Option{"alpha": encrypt(1, 2), "bravo": encrypt(2, 1), "charlie": encrypt(2, 1)}
	runSite(t, siteOptions{hub: func(name string) []live.Option { return opts[name] }}, func(s *site) {
		b := s.open("bravo", "t")
		s.publish("alpha", "t", "once")

		keyring, err := kv.NewKeyring(newKey, oldKey)
		s.must(err)
		written, err := s.Node("bravo").KV().Reencrypt(s.ctx, "", keyring)
		s.expect(b, reload, "once")
		if written != 0 || err == nil || !strings.Contains(err.Error(), hubKey) {
			s.t.Errorf("Reencrypt has written %d values, with the error %v", written, err)
		}
	})
}

func TestUnreadableEventGivesReloadAndWarning(t *testing.T) {
	long.Test(t)
	tests := map[string]struct{ writer, reader []live.Option }{
		"unknown encryption key": {encrypt(1), encrypt(2)},
		"not encrypted":          {nil, encrypt(2)},
		"the value is encrypted": {encrypt(1), nil},
	}
	for cause, test := range tests {
		opts := map[string][]live.Option{"alpha": test.writer, "bravo": test.reader, "charlie": test.writer}
		runSite(t, siteOptions{hub: func(name string) []live.Option { return opts[name] }}, func(s *site) {
			b := s.open("bravo", "secret")
			s.publish("alpha", "secret", "secret")
			time.Sleep(5 * time.Second)
			s.publish("bravo", "secret", "readable")
			s.expect(b, reload, reload, "readable")

			if w := s.warnings("bravo"); !strings.Contains(w, cause) || strings.Contains(w, "secret") || s.log.count("secret") > 0 {
				s.t.Errorf("got the warnings %q, want %q without topics or data", w, cause)
			}
			time.Sleep(time.Minute)
			if w := s.warnings("bravo"); strings.Contains(w, cause) {
				s.t.Errorf("the warning outlasts its cause: %q", w)
			}
		})
	}
}
