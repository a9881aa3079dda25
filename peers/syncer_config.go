package peers

import (
	"log/slog"
	"net/http"
	"time"
)

// SyncerConfig configures a [Syncer]. Only URL is required.
type SyncerConfig struct {
	URL    string // http or https
	APIKey string // sent as X-Api-Key
	// Token, if not empty, is sent as "Authorization: Bearer TOKEN", in place of a user and password in the URL.
	// Like APIKey, it does not follow a redirect to another scheme, host or port. Errors do not contain it.
	Token string
	// APIKeySource and TokenSource name the settings for APIKey and Token, such as
	// "$PEERS_SYNC_APIKEY". If they are set, errors mention them after the status 401 or 403. If the
	// request had no credential, errors also mention them after 400, 404 or 422.
	APIKeySource string
	TokenSource  string

	// Interval is the time between two requests, give or take a tenth. After a failure, the first
	// retry comes after an eighth of the interval. The delay doubles with each further failure, up to
	// the interval, give or take a quarter. A retry also waits for the server's Retry-After, up to an
	// hour. 0 means one minute.
	Interval time.Duration

	// Path is the peers file, where the last good list is kept. FallbackDir is the directory for a file peers.json
	// that is used where Path is empty or cannot be written. If both are empty nothing is kept.
	Path        string
	FallbackDir string
	// Paths, if not nil, replaces Path and FallbackDir, for hosts where a file may belong to another
	// cluster.
	Paths PathChooser

	// AllowShrink accepts a list with less than half as many peers as the previous list. The two
	// lists must still overlap; see [Peers.CheckOverlap].
	AllowShrink bool

	// Client sends the requests, for example with a private CA or a client certificate. Nil means a
	// client without idle connections that uses the proxy from the environment. Errors then name that
	// proxy. The time limits of [Syncer.Once] and the rules for redirects of [SyncContext] apply in
	// any case. The Syncer does not modify the client.
	//
	// After a redirect to another server, requests carry no cookie, no client certificate and no header
	// from CheckRedirect. Such a redirect is refused if the transport may add credentials by itself: if
	// it is not an [*http.Transport], or dials TLS with its own function.
	Client *http.Client

	Logger *slog.Logger // nil means no log
}

// PathChooser chooses the files for the copy of a server's list.
type PathChooser interface {
	// Paths returns the files that may hold the copy, the preferred one first. NewSyncer calls it
	// with nil, and [Syncer.Once] with each valid answer until one is accepted. It must not change
	// the answer or call the Syncer.
	Paths(answer *Peers) []string
}
