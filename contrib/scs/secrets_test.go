package kithscs_test

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/kithtest"
)

// logBuffer collects the logs of all nodes.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func TestNoSecretIsReadable(t *testing.T) {
	const user = "alice@example.com"
	var tokens []string
	seen := make(map[string]string) // what an operator can read, by place

	logs := new(logBuffer)
	cluster(t, kithtest.Options{Logger: logs.logger()}, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		store := newStore(t, node, oldKey)
		s := newSite(store)
		fails := func(cause string, err error) {
			if err == nil {
				t.Errorf("%s: no error", cause)
			}
			seen["errors"] += fmt.Sprintf("%+v\n", err)
		}

		damaged := signIn(t, s, user)
		_, err := node.KV().Set(t.Context(), entries(t, node)[0].Key, []byte("plain"))
		must(t, err)
		damaged.want(t, s, "/me", "")

		live, gone := signIn(t, s, user), signIn(t, s, user)
		tokens = []string{damaged.token(), live.token(), gone.token()}
		gone.want(t, s, "/logout", user)

		for _, entry := range entries(t, node) {
			seen["keys"] += entry.Key
			seen["values"] += string(entry.Value)
			browserWith(entry.Key[strings.LastIndex(entry.Key, "/")+1:]).want(t, s, "/me", "")
		}

		var backup bytes.Buffer
		must(t, node.Backup(t.Context(), &backup))
		if seen["backup"] = backup.String(); !strings.Contains(seen["backup"], entries(t, node)[0].Key) {
			t.Error("the backup does not show its keys, so a search in it proves nothing")
		}

		withoutKey := calls(newStore(t, node, nextKey), live.token())
		must(t, withoutKey["find"](t.Context())) // logs a warning
		fails("another keyring", withoutKey["list"](t.Context()))
		fails("a large session", store.Commit(live.token(), bytes.Repeat([]byte(user), 1<<17), tomorrow()))

		exceedQuota(t, node)
		fails("a full quota", store.Commit(live.token(), bytes.Repeat([]byte(user), 100), tomorrow()))

		c.Partition([]string{"alpha"})
		for _, call := range calls(store, live.token()) {
			fails("no majority", call(t.Context()))
		}

		status, err := json.Marshal(node.Status())
		must(t, err)
		seen["status"] = string(status)
	})
	seen["logs"] = logs.String()

	secrets := []string{user}
	for _, token := range tokens {
		raw, err := base64.RawURLEncoding.DecodeString(token)
		must(t, err)
		secrets = append(secrets, token[:16], token[len(token)-16:], string(raw), hex.EncodeToString(raw))
	}
	for place, text := range seen {
		for _, secret := range secrets {
			if text == "" || strings.Contains(text, secret) {
				t.Errorf("%s: empty, or with the secret %q", place, secret)
			}
		}
	}
}
