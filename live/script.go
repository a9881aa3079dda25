package live

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"time"
)

//go:embed script.js
var scriptFile embed.FS

// Script serves the browser's side of a stream: an ES module without dependencies. Mount it at any
// path, outside your check of the session. Browsers revalidate it, so pages get the fixes of each
// release when they are loaded next. It exports one function:
//
//	const stream = connect(url, handlers, { onStatus, withCredentials });
//	stream.close();
//
// handlers maps each event name to a function, which gets the event's data. Events without a name use
// the key "message". The third argument and its fields are optional.
//
// connect reconnects when the stream ends or fails, and after two missed heartbeats, which take 35 s.
// It stops at the event "denied"; call it again after a sign-in.
//
// onStatus gets true with the first event of a connection, and false when a connection is lost or the
// first one fails. Each stream is renewed after some minutes, so onStatus occasionally reports false
// for a second. withCredentials sends cookies to another origin too.
func Script(w http.ResponseWriter, r *http.Request) {
	script, _ := scriptFile.ReadFile("script.js") // cannot fail: it is embedded

	header := w.Header()
	header.Set("Content-Type", "text/javascript; charset=utf-8")
	header.Set("Cache-Control", "no-cache")
	header.Set("Etag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(script)))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(script))
}
