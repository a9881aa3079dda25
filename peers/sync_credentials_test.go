package peers

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
)

const testToken = "s3same"

// serveWithToken serves a list only to requests with testToken. The parameter "to" asks for a redirect.
func serveWithToken(t *testing.T) string {
	list := encoded(t, some(3))
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch to := r.FormValue("to"); {
		case r.Header.Get("Authorization") != "Bearer "+testToken:
			w.WriteHeader(http.StatusUnauthorized)
		case to != "":
			http.Redirect(w, r, to, http.StatusFound)
		default:
			w.Write(list)
		}
	}).URL
}

func TestSyncerSendsToken(t *testing.T) {
	home := serveWithToken(t)
	named := func(host string) string { return strings.Replace(home, "127.0.0.1", host, 1) }
	for _, cfg := range []SyncerConfig{
		{URL: home, Token: testToken},
		{URL: home, Token: testToken + "\r\n"},
		{URL: home, Token: "Bearer " + testToken},
		{URL: home, Token: testToken, APIKey: "key"},
		{URL: home, Token: testToken, Client: new(http.Client)},
		{URL: home + "?to=/moved", Token: testToken},
		{URL: home + "?to=" + home + "/moved", Token: testToken},
		{URL: named("LocalHost") + "?to=" + named("localhost"), Token: testToken},
		{URL: strings.Replace(home, "//", "//ann:password@", 1), Token: testToken},
	} {
		s, err := NewSyncer(cfg)
		must(t, err)
		if err := s.Once(t.Context()); err != nil {
			t.Errorf("%+v: %v", cfg, err)
		}
	}

	for _, key := range []string{testToken, "Bearer " + testToken} {
		if _, err := SyncFrom(home, key); err == nil {
			t.Errorf("the API key %q was sent as a token", key)
		}
	}
}

// The other server differs only in its port, so package http alone would pass the header on.
func TestTokenStaysWithItsOrigin(t *testing.T) {
	home := serveWithToken(t)
	other := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.Header), testToken) {
			t.Errorf("the other server has got %v", r.Header)
		}
		http.Redirect(w, r, home, http.StatusFound)
	})

	s, err := NewSyncer(SyncerConfig{URL: home + "?to=" + other.URL, Token: testToken, TokenSource: "$TOKEN"})
	must(t, err)
	want := "401 Unauthorized (after a redirect to " + home + ", without the credentials)"
	if got := errorText(s.Once(t.Context())); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTokenIsInNoErrorOrLog(t *testing.T) {
	answering := func(text string) string {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				fmt.Fprintf(conn, text, testToken)
				conn.Close()
			}
		}).URL
	}

	for _, cfg := range []SyncerConfig{
		{URL: answering("HTTP/1.1 401 Unknown token %s\r\n\r\n"), Token: testToken},
		{URL: answering("%s is unknown\r\n\r\n"), Token: testToken},
		{URL: serveWithToken(t), Token: testToken + "\nsecond line"},
	} {
		var log bytes.Buffer
		cfg.TokenSource, cfg.Logger = "$TOKEN", slog.New(slog.NewTextHandler(&log, nil))
		s, err := NewSyncer(cfg)
		must(t, err)

		err = s.Once(t.Context())
		if all := fmt.Sprint(err, s.State(), &log); err == nil || strings.Contains(all, testToken) {
			t.Error(all)
		}
	}
}

func TestOnlySyncReadsTokenVariable(t *testing.T) {
	home := serveWithToken(t)
	t.Setenv("PEERS_SYNC_URL", home)
	t.Setenv("PEERS_SYNC_APIKEY", "")
	t.Setenv("PEERS_SYNC_TOKEN", testToken)

	if list, err := Sync(); err != nil || len(list.Peers) != 3 {
		t.Errorf("Sync: %v, %v", list, err)
	}

	const refused = "could not synchronize peers: 401 Unauthorized"
	if _, err := SyncFrom(home, ""); errorText(err) != refused {
		t.Errorf("SyncFrom: %v", err)
	}
	s, err := NewSyncer(SyncerConfig{URL: home})
	must(t, err)
	if err := s.Once(t.Context()); errorText(err) != refused {
		t.Errorf("Syncer: %v", err)
	}

	t.Setenv("PEERS_SYNC_URL", "")
	if _, err := Sync(); errorText(err) != "could not find $PEERS_SYNC_URL" {
		t.Errorf("Sync without a URL: %v", err)
	}
}
