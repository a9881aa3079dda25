package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// Docker's --env-file and some other tools keep the quotes around a value.
func TestSettingsInQuotes(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer server.Close()
	quoted := `"` + server.URL + `"`

	type env = map[string]string
	sync := []string{"peers", "sync", "--output", "-"}
	cliWith(t, "", env{"PEERS_SYNC_URL": quoted}, sync...).want(t, exitFailed, "$PEERS_SYNC_URL", "in quotes")
	cliWith(t, "", nil, append(sync, "--url", quoted)...).want(t, exitFailed, "--url", "in quotes")
	cliWith(t, "", env{"PEERS_SYNC_URL": server.URL, "PEERS_SYNC_APIKEY": "'key'"}, sync...).want(t, exitFailed, "$PEERS_SYNC_APIKEY", "in quotes")
	cliWith(t, "", env{"KITH_API": "'" + server.URL + "'"}, "get", "k").want(t, exitUsage, "in quotes")
	cliWith(t, "", env{"KITH_API": server.URL, "KITH_TOKEN_FILE": `"/token"`}, "get", "k").want(t, exitFailed, "in quotes")
}
