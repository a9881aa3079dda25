package httpapi

import (
	"cmp"
	"embed"
	"net/http"
	"path"
	"strings"
)

// uiPath is the path of the status page. Its files are below it.
const uiPath = "/ui"

//go:embed ui
var uiFiles embed.FS

// uiPolicy lets the page load its own files and send requests to this server, and nothing else.
const uiPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

var uiTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// ui serves /ui and /ui/{file}. The files contain nothing secret: the page asks the other paths for
// all data, with the token of its user.
func (h *Handler) ui(w http.ResponseWriter, r *http.Request) error {
	if h.auth.pages {
		return refuse(http.StatusForbidden, "this agent forwards paths to other servers (--proxy), whose pages could read the token of the status page: use the page of another agent")
	}

	file := keyOf(r)
	if file == "" && strings.HasSuffix(r.URL.Path, "/") { // the links of the page are relative to /ui
		w.Header().Set("Location", ".."+uiPath)
		w.WriteHeader(http.StatusMovedPermanently)
		return nil
	}

	file = cmp.Or(file, "index.html")
	text, err := uiFiles.ReadFile("ui/" + file)
	if err != nil {
		return refuse(http.StatusNotFound, "the status page has no file %s; it is at %s", file, uiPath)
	}

	w.Header().Set("Content-Security-Policy", uiPolicy)
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Content-Type", uiTypes[path.Ext(file)])
	w.Write(text)
	return nil
}
