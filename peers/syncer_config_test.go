package peers

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSyncerAllowShrink(t *testing.T) {
	for _, allow := range []bool{false, true} {
		s, origin := syncing(t, 9, func(cfg *SyncerConfig) { cfg.AllowShrink = allow })
		must(t, s.Once(t.Context()))

		origin.set(0, encoded(t, some(2)))
		if err := s.Once(t.Context()); errors.Is(err, ErrShrink) == allow || (len(s.Current().Peers) == 2) != allow {
			t.Errorf("AllowShrink %v: %d peers, %v", allow, len(s.Current().Peers), err)
		}

		foreign := some(1)
		foreign.Peers[0].Name, foreign.Peers[0].Port = "other", 20001
		origin.set(0, encoded(t, foreign))
		if err := s.Once(t.Context()); allow && !errors.Is(err, ErrForeign) {
			t.Errorf("the list of another cluster: %v", err)
		}
	}
}

func TestSyncerClient(t *testing.T) {
	other := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("a request was not encrypted") })
	mux := http.NewServeMux()
	mux.Handle("/list", &originServer{list: encoded(t, some(3))})
	mux.Handle("/moved", http.RedirectHandler("/list", http.StatusFound))
	mux.Handle("/away", http.RedirectHandler(other.URL, http.StatusFound))
	server := httptest.NewTLSServer(mux)
	defer server.Close()

	redirects := 0
	client := server.Client() // the only one that trusts the certificate
	client.CheckRedirect = func(*http.Request, []*http.Request) error {
		redirects++
		return nil
	}
	fetch := func(path string) error {
		s, err := NewSyncer(SyncerConfig{URL: server.URL + path, APIKey: "secret", Client: client})
		must(t, err)
		return s.Once(t.Context())
	}

	must(t, fetch("/moved"))
	if err := fetch("/away"); err == nil || !strings.Contains(err.Error(), "from https to http") {
		t.Errorf("a redirect to http: %v", err)
	}
	if redirects != 1 {
		t.Errorf("the client has checked %d redirects", redirects)
	}
}

// Fetch returns a list that Once refuses, even if the server would answer "not modified".
func TestFetchKeepsNothing(t *testing.T) {
	answers := make(chan *Peers, 1)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if w.Header().Set("ETag", `"same"`); r.Header.Get("If-None-Match") != "" {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		w.Write(encoded(t, <-answers))
	})
	s, err := NewSyncer(SyncerConfig{URL: server.URL})
	must(t, err)
	answers <- some(3)
	must(t, s.Once(t.Context()))

	invalid := some(1)
	invalid.Peers[0].Port = 0
	answers <- invalid
	if list, err := s.Fetch(t.Context()); err != nil || !list.same(invalid) {
		t.Errorf("got %v, %v", list, err)
	}
	if state := s.State(); state.Peers != 3 || state.Failures != 0 {
		t.Errorf("the state is %+v", state)
	}
}
