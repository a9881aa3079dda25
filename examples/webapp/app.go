package main

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"html/template"
	"io/fs"
	"net/http"
	"net/netip"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
	"github.com/kith-go/kith/ratelimit"
)

//go:embed static
var static embed.FS

//go:embed index.html
var indexHTML string

var index = template.Must(template.New("index").Parse(indexHTML))

// timeout limits calls to the cluster, which would otherwise wait until there is a majority. The
// session store and the limiters have their own timeouts.
const timeout = 5 * time.Second

// app is the web application on one replica.
type app struct {
	run string // lets a page notice that a temporary app has restarted

	node      *kith.Node
	balancers []netip.Prefix
	maxNotes  int
	temporary bool

	sessions *scs.SessionManager
	hub      *live.Hub
	accounts *kv.View[account] // by userID

	// Notes and the board are written in transactions, which take encoded values.
	notesCodec kv.Codec[[]note]
	boardCodec kv.Codec[string]
	noteTurns  [256]chan struct{} // by a hash of the user's name

	attemptsByAddress *ratelimit.Limiter // against guesses of many users' passwords
	attemptsByUser    *ratelimit.Limiter // against guesses from many addresses
	signInsByUser     *ratelimit.Limiter // each session takes quota for a day
	callsByUser       *ratelimit.Limiter
}

func newApp(node *kith.Node, cfg config) (*app, error) {
	keyring, err := kv.NewKeyring(cfg.key)
	if err != nil {
		return nil, err
	}
	store, err := kithscs.New(node, keyring)
	if err != nil {
		return nil, err
	}
	hub, err := live.New(node, "webapp", live.Encrypt(keyring))
	if err != nil {
		return nil, err
	}

	a := &app{
		node:       node,
		balancers:  cfg.balancers,
		run:        rand.Text(),
		maxNotes:   cmp.Or(cfg.maxNotes, defaultMaxNotes),
		temporary:  cfg.temporary,
		sessions:   scs.New(), // its cookie is HttpOnly and SameSite=Lax, and lasts for a day
		hub:        hub,
		accounts:   kv.Typed(node.KV(), "accounts/", kv.Encrypted(keyring, kv.JSON[account]())),
		notesCodec: kv.Encrypted(keyring, kv.JSON[[]note]()),
		boardCodec: kv.Encrypted(keyring, kv.JSON[string]()),
	}
	a.sessions.Store = store
	a.sessions.Cookie.Secure = !cfg.plainHTTP
	a.sessions.ErrorFunc = a.unavailable
	for i := range a.noteTurns {
		a.noteTurns[i] = make(chan struct{}, 1)
	}

	if a.attemptsByAddress, err = ratelimit.New(node, "attempts-by-address", ratelimit.Limit{Calls: 30, Per: time.Minute}); err != nil {
		return nil, err
	}
	if a.attemptsByUser, err = ratelimit.New(node, "attempts-by-user", ratelimit.Limit{Calls: 5, Per: time.Minute}); err != nil {
		return nil, err
	}
	if a.signInsByUser, err = ratelimit.New(node, "sign-ins-by-user", ratelimit.Limit{Calls: 20, Per: time.Hour, Clients: 1_000_000}); err != nil {
		return nil, err
	}
	if a.callsByUser, err = ratelimit.New(node, "calls-by-user", ratelimit.Limit{Calls: 120, Per: time.Minute}); err != nil {
		return nil, err
	}
	return a, nil
}

func (a *app) routes() http.Handler {
	byAddress := a.attemptsByAddress.Middleware(ratelimit.ByAddress(a.balancers...))
	byUser := a.callsByUser.Middleware(a.user)

	visitor := func(h http.HandlerFunc) http.Handler { return byAddress(a.sessions.LoadAndSave(h)) }
	signedIn := func(h http.Handler) http.Handler { return a.sessions.LoadAndSave(a.requireUser(h)) }
	api := func(h http.HandlerFunc) http.Handler { return signedIn(byUser(h)) }

	// The files load no session, so they are served without a majority, too.
	files, _ := fs.Sub(static, "static") // fails only for an invalid name
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(files))
	mux.HandleFunc("GET /{$}", a.showPage)
	mux.HandleFunc("GET /live.js", live.Script)

	mux.Handle("POST /sign-up", visitor(a.signUp))
	mux.Handle("POST /sign-in", visitor(a.signIn))

	// No limit may keep a user from signing out.
	mux.Handle("POST /sign-out", signedIn(http.HandlerFunc(a.signOut)))
	mux.Handle("POST /sign-out-everywhere", signedIn(http.HandlerFunc(a.signOutEverywhere)))

	mux.Handle("GET /api/notes", api(a.listNotes))
	mux.Handle("POST /api/notes", api(a.addNote))
	mux.Handle("POST /api/notes/delete", api(a.deleteNote))
	mux.Handle("POST /api/board", api(a.setBoard))

	// Tabs reconnect by themselves, so that must neither use up a limit nor renew a session.
	mux.HandleFunc("GET /api/events", a.streamEvents)

	return protect(mux)
}

func (a *app) showPage(w http.ResponseWriter, _ *http.Request) {
	if a.temporary {
		w.Header().Set("Webapp-Run", a.run)
	}
	index.Execute(w, map[string]any{"MaxNotes": a.maxNotes, "Temporary": a.temporary}) // an error means that the browser has left
}

// protect refuses posts from other sites and large bodies, and keeps other sites' scripts and frames
// away from the pages.
func protect(next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(next, 16<<10))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'; frame-ancestors 'none'")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		next.ServeHTTP(w, r)
	})
}

func (a *app) requireUser(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		user, shown := a.user(r), r.PostFormValue("user") // a tab may still show the browser's former user
		if user == "" || shown != "" && shown != user {
			http.Error(w, "Sign in first.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// user returns the name of the user who is signed in, or "".
func (a *app) user(r *http.Request) string { return a.sessions.GetString(r.Context(), "user") }

// userID stands for a user's name in the names of keys, which appear in logs and on the status page.
func userID(name string) string {
	hash := sha256.Sum256([]byte(name))
	return hex.EncodeToString(hash[:16])
}

// unavailable answers a request for which the cluster has failed. Only the log gets the cause.
func (a *app) unavailable(w http.ResponseWriter, r *http.Request, err error) {
	if r.Context().Err() == nil { // a hang-up is no fault
		a.node.Logger().Warn("request failed", "route", r.Pattern, "error", err)
	}
	http.Error(w, "The service is unavailable. Try again shortly.", http.StatusServiceUnavailable)
}
