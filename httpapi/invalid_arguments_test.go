package httpapi_test

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestNoServerErrorForArguments: clients retry after 5xx, and an invalid argument never succeeds.
func TestNoServerErrorForArguments(t *testing.T) {
	api := newProgram(t, kith.Config{}).start(t, httpapi.Config{Open: true})
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: wait.Patience}

	// ~ is replaced by each value, and # by a new number. STREAM is a GET of events.
	values := []string{"", "0", "30", "-1", "1ns", "9999d", "18446744073709551615", "%ff", "%00", "a%20b", "kith.x", strings.Repeat("x", 20000)}
	n := 0
	for _, line := range []string{
		"POST /sessions/worker?ttl=1h", "POST /sessions/s#?ttl=~", "POST /sessions/~",
		"POST /data/~", "POST /data/k?ttl=~", "POST /data/k?if-held=lock:~:1", "GET /data?prefix=~&delimiter=~", "DELETE /data?prefix=~",
		"POST /watches/~", "STREAM /watches?after=~", `POST /txn {"then":[{"set":"~"}]}`,
		"POST /locks/~", "POST /locks/l#?limit=~", "POST /groups/g#?name=~", "DELETE /locks/l?break=true&token=~",
		"POST /publish/~", "STREAM /subscribe/~", "POST /call/~/f", "POST /functions/~",
		"STREAM /serve/~", "STREAM /serve/f#?cache=~&timeout=~", "STREAM /serve/f#?concurrency=~&priority=~",
		"STREAM /serve-shards/~?count=1", "STREAM /serve-shards/s#?count=~", "STREAM /serve-shards/s#?count=1&drain=~&load=~",
		"GET /shards/~", "GET /shard-of/~?key=~", "PUT /drained/~", "POST /retry-shards/~", "GET /services/~",
		"GET /jobs/~", "GET /jobs/q?id=~", "GET /jobs/q?after=~&limit=~", "POST /jobs/q?id=~&delay=~ {}", "POST /jobs/q?key=~&limit=~ {}",
		"DELETE /jobs/q?id=~", "POST /retry-jobs/~?state=set-aside&after=~",
		"POST /leader?name=x~", "GET /rtt?to=~", "GET /events?since=~", `PUT /peers/~ {"port":~}`, `PUT /limits {"key_bytes":~}`,
	} {
		for _, value := range values {
			n++
			words := strings.Fields(strings.NewReplacer("~", value, "#", strconv.Itoa(n)).Replace(line))
			req, err := http.NewRequest(words[0], api.URL()+words[1], strings.NewReader(strings.Join(words[2:], "")))
			if err != nil {
				t.Fatal(err)
			}
			if req.Method == "STREAM" {
				req.Method, req.Header = http.MethodGet, http.Header{"Accept": {"text/event-stream"}, "X-Client-Id": {"worker"}}
			}

			resp, err := c.Do(req)
			if err != nil {
				t.Fatalf("%s with %.20q: %v", line, value, errors.Unwrap(err))
			}
			if resp.StatusCode >= http.StatusInternalServerError || resp.StatusCode == http.StatusMethodNotAllowed && value != "" {
				body, _ := io.ReadAll(resp.Body)
				t.Errorf("%s with %.20q: %s: %.200s", line, value, resp.Status, body)
			}
			resp.Body.Close()
		}
	}
}
