package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestPeersSyncToken: only the server of $PEERS_SYNC_URL gets the token.
func TestPeersSyncToken(t *testing.T) {
	workdir(t, "")
	write(t, "apikey", "key\n")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer s3same":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/faulty":
			fmt.Fprint(w, strings.Replace(threePeers, `"pid": 2`, `"pid": 1`, 1))
		default:
			fmt.Fprint(w, threePeers)
		}
	}))
	defer server.Close()

	for _, tt := range []struct {
		url, token, flags string
		exit              int
		want              string
	}{
		{server.URL, "s3same", "", exitOK, "alpha"},
		{server.URL, "s3same", "--api-key-file apikey", exitOK, "alpha"},
		{server.URL, "s3same", "--url " + server.URL + "/other", exitOK, "alpha"},
		{server.URL + "/faulty", "s3same", "", exitInvalid, "pid"},
		{server.URL + "/faulty", "s3same", "--force", exitOK, "alpha"},
		{server.URL, "", "", exitFailed, "set $PEERS_SYNC_TOKEN"},
		{server.URL, "s3same2", "", exitFailed, "check the URL and $PEERS_SYNC_TOKEN"},
		{"", "s3same", "--url " + server.URL, exitFailed, "not sent elsewhere"},
		{"http://127.0.0.1:1", "s3same", "--force --url " + server.URL, exitFailed, "not sent elsewhere"},
		{strings.Replace(server.URL, "http", "https", 1), "s3same", "--url " + server.URL, exitFailed, "not sent elsewhere"},
	} {
		args := strings.Fields("peers sync --output - " + tt.flags)
		r := cliWith(t, "", map[string]string{"PEERS_SYNC_URL": tt.url, "PEERS_SYNC_TOKEN": tt.token}, args...).want(t, tt.exit, tt.want)
		if strings.Contains(r.out+r.err, "s3same") {
			t.Errorf("%+v: the output contains the token: %s%s", tt, r.out, r.err)
		}
	}
}
