package httpstack

import (
	"maps"
	"net/http"
	"regexp"
	"testing"
	"time"
)

// row is a handler and its client. Halfway through, one of them calls exchange.midway.
type row struct {
	name   string
	serve  func(*exchange) http.Handler
	call   func(*exchange) string // returns what the client has seen
	only   protocol               // empty for both
	stacks []stack                // nil for commonStacks

	readTimeout time.Duration // of the server

	endless  bool // a move ends the request at once
	declared bool // the program passes the value of endless to forward.Endless

	want string // a regular expression for the result of call on a bare server
	cut  string // the same if a move ends the request
}

const (
	unknown = `^504 .*Kith-Outcome:\[unknown\]`
	broken  = `^200 .* end: broken`
)

var rows = []row{
	{name: "slow reply", serve: slowReply, call: get, want: `^201 .*"made"`, cut: unknown},
	{name: "long poll", serve: slowReply, call: get, endless: true, declared: true, want: `^201`, cut: unknown},
	{name: "download", serve: download, call: readHalves("GET"), want: `200000 bytes.*Rows:\[2\]`, cut: broken},
	{name: "upload", serve: upload, call: sendHalves, want: `200000 bytes.*Parts:\[2\]`, cut: unknown},
	{name: "upload too large", serve: limitedUpload, call: sendHalves, want: `^400 .*too large`, cut: unknown},
	{name: "upload stalls", serve: impatientUpload, call: sendHalf, want: `^400 .*timeout`, cut: unknown},
	{name: "server timeout", serve: upload, call: sendHalf, readTimeout: 5 * time.Second, want: `^400 .*timeout`, cut: unknown},
	{name: "work after read deadline", serve: workAfterDeadline, call: postForm, want: `^201`, cut: unknown},

	{name: "form", serve: form, call: postForm, stacks: formStacks, want: `name=ann page=2`, cut: unknown},
	{name: "multipart form", serve: form, call: postMultipart(""), stacks: formStacks, want: `name=ann page=2`, cut: unknown},
	{name: "form with file", serve: form, call: postMultipart("notes"), stacks: formStacks, want: `file=notes`, cut: unknown},
	{name: "gin binding", serve: ginBinding, call: postForm, stacks: formStacks, want: `^201 .*ann`, cut: `^409 `},
	{name: "echo binding", serve: echoBinding, call: postForm, stacks: formStacks, want: `^201 .*ann`, cut: `^409 `},

	{name: "events", serve: events, call: readHalves("GET"), endless: true, want: `data:two`, cut: `"data:one\\n\\n"`},
	{name: "gin events", serve: ginEvents, call: readHalves("GET"), endless: true, want: `data:two`, cut: `"data:one\\n\\n"`},
	{name: "streamed answer", serve: events, call: readHalves("POST"), want: `data:two`, cut: broken},

	{name: "grpc unary", serve: grpcServer, call: grpcUnary, only: http2, want: `^one .*OK`, cut: `Unavailable|Internal`},
	{
		name: "grpc stream", serve: grpcServer, call: grpcChat, only: http2, endless: true, declared: true,
		want: `^\[one two\] .*OutOfRange`, cut: `^\[one\] .*(Unavailable|Internal)`,
	},
	{name: "connect unary", serve: connectServer, call: connectUnary, want: `^one`, cut: `unavailable`},
	{
		name: "connect server stream", serve: connectServer, call: connectList,
		want: `^\[one two\] ok`, cut: `^\[one\] (unavailable|internal|invalid_argument)`,
	},
	{
		name: "connect stream", serve: connectServer, call: connectChat, only: http2, endless: true, declared: true,
		want: `^\[one two\] out_of_range`, cut: `^\[one\] (unavailable|internal)`,
	},

	{
		name: "gorilla websocket", serve: gorillaSocket, call: gorillaChat, only: http1, endless: true,
		want: `^chat \[one two\] 4000`, cut: `^chat \[one\] 1006`,
	},
	{
		name: "coder websocket", serve: coderSocket, call: coderChat, only: http1, endless: true,
		want: `^chat \[one two\] 4000`, cut: `^chat \[one\] -1`,
	},
	{name: "dropped websocket", serve: floodSocket, call: neverRead, only: http1, endless: true, want: `^closed`, cut: `^closed`},
}

// differences lists where kith may differ from a bare server. Each entry replaces the expectation of
// some observers in the tests whose names match.
var differences = []struct {
	tests string
	want  observations
}{
	{
		// Files that outer middleware has parsed are not forwarded. Reading them fails.
		tests: `/form_with_file/csrf/.*/outside/.*/(completes|moves)`,
		want:  observations{client: `^400 .*middleware outside of forward.Handler`, middleware: `^400$`},
	},
	{
		// A move first ends the reads of a socket, so its handler can return before its context ends.
		tests: `_websocket/.*/moves`,
		want:  observations{moved: `true|false`},
	},
	{
		// When the context ends during RecvMsg, grpc-go sends its own status instead of the handler's.
		tests: `/grpc_stream/.*/moves`,
		want:  observations{client: `^\[one\] .*(Canceled|Unavailable|Internal)`},
	},
}

// TestTable runs the subtests ROW/STACK/PROTOCOL/PLACE/ROUTE/ENDING.
func TestTable(t *testing.T) {
	c := startClusters(t)
	for _, r := range rows {
		stacks := r.stacks
		if stacks == nil {
			stacks = commonStacks
		}

		for _, s := range stacks {
			for _, p := range []protocol{http1, http2} {
				if r.only == "" || r.only == p {
					t.Run(r.name+"/"+s.name+"/"+string(p), func(t *testing.T) {
						t.Parallel()
						compare(t, c, setup{row: r, stack: s, protocol: p})
					})
				}
			}
		}
	}
}

// compare runs a row on a bare server, and then with kith in each way.
func compare(t *testing.T, c clusters, s setup) {
	s.route, s.place = bare, outside
	whole, left := s.run(t, c, completes), s.run(t, c, clientLeaves)
	check(t, whole, observations{client: s.row.want})
	if t.Failed() {
		t.Fatal("the row fails on a bare server")
	}

	cut := observations{client: s.row.cut, moved: "true", nextRequest: "^204 "}
	wants := map[ending]observations{completes: whole.exactly(), clientLeaves: left.exactly(), moves: cut}
	if !s.row.endless {
		wants[moves], wants[drainEnds] = whole.exactly(), cut
	}

	for _, s.place = range []place{inside, outside} {
		for _, s.route = range []route{local, forwarded} {
			for e, want := range wants {
				t.Run(string(s.place)+"/"+string(s.route)+"/"+string(e), func(t *testing.T) {
					check(t, s.run(t, c, e), withDifferences(t.Name(), want))
				})
			}
		}
	}
}

func withDifferences(test string, want observations) observations {
	want = maps.Clone(want)
	for _, d := range differences {
		if regexp.MustCompile(d.tests).MatchString(test) {
			maps.Copy(want, d.want)
		}
	}
	return want
}

func check(t *testing.T, got, patterns observations) {
	t.Helper()
	for o, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(got[o]) {
			t.Errorf("%s:\n got: %s\nwant: %s", o, got[o], pattern)
		}
	}
}
