package live

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/http"
	"strings"
	"time"
)

//go:embed script.js
var script string

// Script serves the browser's side of a stream: an ES module without dependencies. Mount it at any
// path, outside your check of the session. Browsers revalidate it, so pages get the fixes of each
// release when they are loaded next. It exports one function:
//
//	const stream = connect(url, handlers, { onStatus, withCredentials });
//	stream.close();
//
// handlers has a function for each name of an event, which gets the event's data. Events without a
// name are "message". The third argument and its fields are optional.
//
// connect reconnects when the stream ends or fails, and after two missed heartbeats, which take 35 s.
// It stops at the event "denied"; call it again after a sign-in.
//
// onStatus gets true with the first event of a connection, and false when a connection is lost or
// the first one fails. Each stream is renewed after some minutes, so expect false for a second now
// and then. withCredentials sends cookies to another origin too.
var Script http.HandlerFunc = serveScript

func serveScript(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Type", "text/javascript; charset=utf-8")
	header.Set("Cache-Control", "no-cache")
	header.Set("Etag", fmt.Sprintf(`"%.12x"`, sha256.Sum256([]byte(script))))
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(script))
}
