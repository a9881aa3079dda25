package compat

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
)

// httpScript has the requests of listedRelease, with all of their parameters. Each line has the
// method, the target and, after a bar, the body. STREAM is a GET that reads one event. The name
// before a colon is the client's ID.
const httpScript = `
GET /
GET /nodes
STREAM /nodes
GET /peers
GET /status
HEAD /status
GET /missing

POST /data/a|1
PUT /data/b?absent=true&ttl=1h&timeout=20s|2
POST /data/b?if-rev=1|3
POST /data/b?rev=1|3
GET /data/b?stale=true&timeout=20s
GET /data/missing
GET /data
GET /data?prefix=&after=&limit=1&values=true&stale=true&timeout=20s
STREAM /watches?prefix=b&after=0&stale=true
STREAM /watches/a?after=0&stale=true
POST /watches/e?rev=0&timeout=20s
GET /watches/e?rev=1&timeout=20s
GET /watches/e?timeout=1ms
POST /txn?timeout=20s|{"if":[{"key":"a","exists":true},{"key":"a","value":"1"},{"key":"z","revision":0}],"then":[{"put":"a","value":"2","ttl_ms":60000},{"get":"b"},{"delete":"b"}],"else":[{"delete_prefix":"x"}]}
POST /txn|{"then":[{"delete_prefix":""}]}
POST /data/a%0Ab|1
DELETE /data/a?if-rev=1
DELETE /data/a?rev=0&timeout=20s
DELETE /data?prefix=x&timeout=20s
DELETE /data
DELETE /data/
DELETE /data?prefix=
DELETE /data?timeout=20s

one: POST /sessions/one?ttl=10m&timeout=20s
two: POST /sessions/two?ttl=10m
long: POST /sessions/long?ttl=2h
GET /sessions?timeout=20s
one: POST /locks/l?name=n&limit=1&attempt=2&instead=1&timeout=20s|data
two: POST /locks/l?try=true
two: POST /locks/l?limit=2&try=true
one: PUT /locks/l?name=n&timeout=20s|other
one: PATCH /locks/l?name=n|other
one: GET /locks/l?name=n&limit=1&timeout=20s
one: GET /locks/l?explain=true
one: STREAM /locks/l?name=n&limit=1&token=0
GET /locks/free?explain=true
DELETE /locks/l?break=true&token=1
one: DELETE /locks/l?name=n&attempt=2&timeout=20s
one: DELETE /locks/l
one: POST /groups/g?name=n&attempt=2&instead=1&timeout=20s|data
two: POST /groups/g
two: POST /groups/limited?limit=1&try=true
two: PUT /groups/g|other
one: GET /groups/g?name=n&limit=1
one: GET /groups/g?explain=true&limit=1
one: STREAM /groups/g
two: DELETE /groups/g
one: DELETE /sessions/one?ttl=10m&timeout=20s

POST /call/alpha/kith.ping?timeout=20s&fail-fast=false|hello
POST /call/alpha/kith.ping?one-way=true
POST /call/alpha/missing
POST /call/missing/kith.ping
POST /publish/topic|hello
STREAM /subscribe
STREAM /subscribe/top
`

// TestHTTPReplies sends the requests of listedRelease, which had no OpenAPI document, to an agent.
// The replies must have the status, the headers and the JSON fields that an agent of that release
// sent, unless docs/reference/older-upgrades.md lists the request.
func TestHTTPReplies(t *testing.T) {
	const file = "http_replies.txt"
	current := joinLines(runHTTPScript(t))
	if *record != "" {
		writeFile(t, filepath.Join(*record, file), current)
		return
	}

	var broken []string
	for _, line := range missingLines(t, listedBaseline(t, file), current) {
		t.Log("missing:", line)
		request, _, _ := strings.Cut(line, " -> ")
		broken = append(broken, request)
	}
	checkListed(t, "HTTP API", broken)
}

// runHTTPScript starts an agent, and returns lines that describe its routes and its replies.
func runHTTPScript(t *testing.T) []string {
	s := newShell(t)
	s.addPeer("alpha")
	address := ports.Addr(t)
	s.start("agent", "--name", "alpha", "--peers", "peers.json", "--dir", "alpha", "--http", address)
	s.await("set", "--api", address, "ready", "yes")

	var lines []string
	for _, step := range splitLines(httpScript) {
		id, rest, ok := strings.Cut(step, ": ")
		if !ok {
			id, rest = "", step
		}
		request, body, _ := strings.Cut(rest, "|")

		facts, text := exchange(t, address, id, request, body)
		if request == "GET /" {
			facts = append(facts, routes(t, text)...)
		}
		for _, fact := range facts {
			lines = append(lines, request+" -> "+fact)
		}
	}
	return lines
}

// exchange sends a request, and returns a description of the reply and its body.
func exchange(t *testing.T, address, id, request, body string) (facts []string, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	method, target, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("X-Client-Id", id)
	if method == "STREAM" {
		r.Method = http.MethodGet
		r.Header.Set("Accept", "text/event-stream")
	}

	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()

	facts = []string{fmt.Sprint("status ", reply.StatusCode)}
	for name := range reply.Header {
		if strings.HasPrefix(name, "X-") {
			facts = append(facts, "header "+name)
		}
	}

	if method == "STREAM" {
		var event string
		event, text = firstEvent(t, reply.Body)
		facts = append(facts, "event "+event)
	} else if all, err := io.ReadAll(reply.Body); err != nil {
		t.Fatal(err)
	} else {
		text = string(all)
	}

	var value any
	if json.Unmarshal([]byte(text), &value) == nil {
		facts = append(facts, describeJSON("body", value)...)
	}
	return facts, text
}

// firstEvent returns the name and the data of the first server-sent event.
func firstEvent(t *testing.T, stream io.Reader) (name, data string) {
	t.Helper()
	for lines := bufio.NewScanner(stream); lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ": "); field {
		case "event":
			name = value
		case "data":
			return name, value
		}
	}

	t.Fatal("the stream has no event")
	return "", ""
}

// describeJSON returns a line with the path and the type of a value and of all values in it. For
// the fields that programs switch on, the line has the value.
func describeJSON(path string, value any) []string {
	var lines []string
	switch value := value.(type) {
	case object:
		for name, field := range value {
			lines = append(lines, describeJSON(path+"."+name, field)...)
		}
		return append(lines, path+" object")
	case []any:
		for _, element := range value {
			lines = append(lines, describeJSON(path+"[]", element)...)
		}
		return append(lines, path+" array")
	}

	if slices.Contains([]string{"body.reason", "body.outcome", "body.kind"}, path) {
		return []string{fmt.Sprintf("%s %q", path, value)}
	}
	return []string{fmt.Sprintf("%s %T", path, value)}
}
