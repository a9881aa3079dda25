package programs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"strings"
	"testing"
	"time"

	_ "github.com/kith-go/kith/forward" // releases without it also lack runSite
)

// send returns a POST to a node, whose status and body must begin with want.
func (s *site) send(name, kind string, body []byte, want string) operation {
	return func(ctx context.Context, _ int) error {
		r, err := http.NewRequestWithContext(ctx, "POST", "http://"+s.Addr(name).String(), bytes.NewReader(body))
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", kind)
		reply, err := s.browser.Do(r)
		if err != nil {
			return err
		}
		defer reply.Body.Close()

		text, err := io.ReadAll(reply.Body)
		if got := fmt.Sprint(reply.StatusCode, " ", string(text)); err == nil && !strings.HasPrefix(got, want) {
			return fmt.Errorf("%s answers %q, want %q", name, got, want)
		}
		return err
	}
}

// submit sends a multipart form with a name to each entry.
func (s *site) submit(want string) {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	form.WriteField("name", "ann")
	form.Close()

	for _, name := range entries {
		s.call(0, time.Second, s.send(name, form.FormDataContentType(), body.Bytes(), want))
	}
}

func greet(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseMultipartForm(1 << 20); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	io.WriteString(w, r.FormValue("name"))
}

// Middleware limits the body, looks for a token in the form, and closes the body.
func TestSiteChecksLimitedForm(t *testing.T) {
	check := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		r.Body = http.MaxBytesReader(w, r.Body, 1<<20)
		r.PostFormValue("token")
		r.Body.Close()
		next.ServeHTTP(w, r)
	}
	runSite(t, check, greet, func(s *site) { s.submit("200 ann") })
}

// Middleware looks for a token, and puts the values of any form back into the body.
func TestSitePutsFormBack(t *testing.T) {
	check := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		r.PostFormValue("token")
		text := r.PostForm.Encode()
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		next.ServeHTTP(w, r)
	}
	runSite(t, check, greet, func(s *site) { s.submit("200 ann") })
}

// Middleware lets an HTML form use an API that takes JSON.
func TestSiteFormBecomesJSON(t *testing.T) {
	adapt := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		r.Body = io.NopCloser(strings.NewReader(fmt.Sprintf("%q", r.FormValue("name"))))
		r.Header.Set("Content-Type", "application/json")
		next.ServeHTTP(w, r)
	}
	runSite(t, adapt, func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }, func(s *site) { s.submit(`200 "ann"`) })
}
