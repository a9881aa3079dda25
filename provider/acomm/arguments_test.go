package acomm

import (
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
)

// TestMissingArguments: each call gives an error that names the argument, and no result.
func TestMissingArguments(t *testing.T) {
	tracker := newTracker(t, &url.URL{Scheme: "http", Host: "127.0.0.1"})
	req := &Request{ID: "1", Task: "T", ResponseHook: tracker.URL()}

	for name, tc := range map[string]struct {
		err  error
		want string
	}{
		"NewRequest":                 {withoutResult(NewRequest("", "unix:///a", nil, nil, nil)), "missing task"},
		"NewResponse":                {withoutResult(NewResponse(nil, 1, nil, nil)), "without request"},
		"NewStreamUnix":              {withoutResult(tracker.NewStreamUnix("", nil)), "missing stream src"},
		"ProxyStreamHTTPURL":         {withoutResult(tracker.ProxyStreamHTTPURL(nil)), "missing addr"},
		"ProxyUnix":                  {withoutResult(tracker.ProxyUnix(nil, 0)), "missing request"},
		"ProxyUnix without hook":     {withoutResult(tracker.ProxyUnix(&Request{ID: "1"}, 0)), "missing response hook"},
		"Stream without dest":        {Stream(nil, tracker.URL()), "missing dest"},
		"Stream without addr":        {Stream(io.Discard, nil), "missing addr"},
		"Send":                       {Send(nil, req), "missing addr"},
		"Respond":                    {req.Respond(nil), "missing response"},
		"Respond without hook":       {new(Request).Respond(new(Response)), "missing addr"},
		"Validate":                   {(*Request)(nil).Validate(), "missing request"},
		"SendConnData":               {SendConnData(nil, req), "missing conn"},
		"UnmarshalConnData":          {UnmarshalConnData(nil, req), "missing conn"},
		"TrackRequest":               {tracker.TrackRequest(nil, 0), "missing request"},
		"AddRequest":                 {NewMultiRequest(tracker, 0).AddRequest("a", nil), "missing request"},
		"AddRequest without tracker": {NewMultiRequest(nil, 0).AddRequest("a", req), "missing tracker"},
	} {
		if tc.err == nil || !strings.Contains(tc.err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, tc.err, tc.want)
		}
	}

	// These have no error to return.
	if tracker.RemoveRequest(nil) {
		t.Error("a nil request was tracked")
	}
	tracker.HandleResponse(nil)
	req.HandleResponse(nil)
	listener := NewUnixListener(filepath.Join(t.TempDir(), "s"), 0)
	listener.DoneConn(nil)
	listener.Stop(0)
}

// withoutResult returns err, or nil if there is a result beside it.
func withoutResult[T any](result *T, err error) error {
	if result != nil {
		return nil
	}
	return err
}

func TestProxyUnixWithStoppedTracker(t *testing.T) {
	tracker, err := NewTracker(filepath.Join(t.TempDir(), "s"), nil, 0)
	if err != nil {
		t.Fatal(err)
	}

	req := &Request{ID: "1", Task: "T", ResponseHook: &url.URL{Scheme: "http", Host: "127.0.0.1"}}
	if proxied, err := tracker.ProxyUnix(req, 0); proxied != nil || err == nil {
		t.Errorf("got %v, %v", proxied, err)
	}
}

// TestStreamURLs: the URL of a stream works as text, whatever its directory, and the URL of the
// proxy keeps its parameters.
func TestStreamURLs(t *testing.T) {
	tracker := newTracker(t, &url.URL{Scheme: "http", Host: "127.0.0.1", RawQuery: "key=1"})
	t.Chdir(t.TempDir())

	for _, dir := range []string{"", "relative"} {
		addr, err := tracker.NewStreamUnix(dir, io.NopCloser(strings.NewReader("data")))
		if err != nil {
			t.Fatal(err)
		}
		proxied, err := tracker.ProxyStreamHTTPURL(addr)
		if err != nil || proxied.Query().Get("key") != "1" {
			t.Fatalf("got %v, %v", proxied, err)
		}
		parsed, err := url.Parse(proxied.Query().Get("addr"))
		if err != nil {
			t.Fatal(err)
		}

		var got strings.Builder
		if err := Stream(&got, parsed); err != nil || got.String() != "data" {
			t.Errorf("%v: got %q, %v", parsed, got.String(), err)
		}
	}
}
