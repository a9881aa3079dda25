package forward_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/kith-go/kith/tests/sim"
)

// The parts of multipart forms with the boundary XX.
const (
	namePart = "--XX\r\nContent-Disposition: form-data; name=name\r\n\r\nann\r\n"
	filePart = "--XX\r\nContent-Disposition: form-data; name=file; filename=f\r\n\r\ntext\r\n"
	lastPart = "--XX--\r\n"
)

func TestFormParsedOutside(t *testing.T) {
	const plain, parts = "application/x-www-form-urlencoded", "multipart/form-data; boundary=XX"
	padding := strings.Repeat("p", 5<<20) // with it, the form does not fit into a frame

	// What middleware does.
	parse := func(r *http.Request) { r.PostFormValue("token") }
	parseQuery := func(r *http.Request) { r.ParseForm() }
	spend := func(r *http.Request) { io.ReadAll(r.Body) }
	clean := func(r *http.Request) { parse(r); r.Form.Set("name", "clean") }
	redirect := func(r *http.Request) { parse(r); r.URL.RawQuery = "name=checked" }
	restore := func(r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		parse(r)
		r.Body = io.NopCloser(bytes.NewReader(body))
	}

	withSite(t, false, func(t *testing.T, s *site) {
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/fields":
				fmt.Fprint(w, r.Form, r.PostForm, r.MultipartForm)
			case "/value":
				fmt.Fprint(w, r.FormValue("name"))
			case "/body":
				body, err := io.ReadAll(r.Body)
				fmt.Fprintf(w, "%q %v", body, err)
			case "/file":
				_, _, err := r.FormFile("file")
				fmt.Fprint(w, r.Form["name"], err)
			}
		})

		for i, c := range []struct {
			outer                  func(*http.Request)
			path, kind, body, want string
		}{
			{parse, "/fields", plain, "name=ann", "map[name:[ann] q:[1]] map[name:[ann]] <nil>"},
			{parse, "/fields", parts, namePart + lastPart, "map[name:[ann] q:[1]] map[name:[ann]] &{map[name:[ann]] map[]}"},
			{parse, "/body", plain, "name=ann", `"" <nil>`},
			{parse, "/body", parts, namePart + lastPart, `"" <nil>`},
			{parse, "/body", "application/json", "{}", `"{}" <nil>`},
			{parse, "/value", plain, "name=ann&p=" + padding, "ann"},
			{parse, "/file", parts, namePart + filePart + lastPart, "[ann] multipart: NextPart: kith: read the body: middleware outside"},
			{parse, "/body", parts, strings.Replace(namePart, "ann", padding, 1) + lastPart, `"" kith: read the body`},
			{parse, "/value", plain + "; boundary=XX", "name=ann", "ann"},
			{parseQuery, "/value", parts, namePart + lastPart, "ann"},
			{spend, "/body", plain, "name=ann", `"" <nil>`},
			{clean, "/value", plain, "name=ann", "clean"},
			{redirect, "/fields", plain, "name=ann", "map[name:[checked]] map[name:[ann]]"},
			{restore, "/value", plain, "name=ann", "ann"},
			{restore, "/body", plain, "name=ann", `"name=ann" <nil>`},
			{restore, "/file", parts, namePart + filePart + lastPart, "[ann] <nil>"},
		} {
			for _, name := range entries {
				w, r := httptest.NewRecorder(), httptest.NewRequest("POST", c.path+"?q=1", strings.NewReader(c.body))
				r.Header.Set("Content-Type", c.kind)
				c.outer(r)
				if s.front(s.Node(name)).ServeHTTP(w, r); !strings.HasPrefix(w.Body.String(), c.want) {
					t.Errorf("row %d at %s: got %q, want %q", i, name, w.Body, c.want)
				}
			}
		}
	})
}

// TestBodySetOutside: middleware parses a multipart form, and passes another body on.
func TestBodySetOutside(t *testing.T) {
	upload := func(name, file string) string {
		text := "--XX\r\nContent-Disposition: form-data; name=name\r\n\r\n" + name + "\r\n"
		if file != "none" {
			text += "--XX\r\nContent-Disposition: form-data; name=file; filename=f\r\n\r\n" + file + "\r\n"
		}
		return text + "--XX--\r\n"
	}
	set := func(kind, text string) func(*http.Request) {
		return func(r *http.Request) {
			if r.Body = io.NopCloser(strings.NewReader(text)); kind != "" {
				r.Header.Set("Content-Type", kind)
			}
		}
	}
	passFile := func(r *http.Request) { r.Body, _, _ = r.FormFile("file") }
	forget := func(r *http.Request) { r.Form, r.PostForm = nil, nil; set("text/plain", "new")(r) }
	failing := func(r *http.Request) { r.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)) }
	wrap := func(r *http.Request) { r.Body = io.NopCloser(r.Body) }

	withSite(t, false, func(t *testing.T, s *site) {
		var adapt func(*http.Request)
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.PostFormValue("token")
				adapt(r)
				next.ServeHTTP(w, r)
			})
		}
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if fmt.Fprintf(w, "%q %v", body, err); r.URL.Path == "/values" {
				fmt.Fprintf(w, " name=%s q=%s", r.FormValue("name"), r.FormValue("q"))
			}
		})

		for _, c := range []struct {
			adapt            func(*http.Request)
			path, body, want string
		}{
			{set("application/json", "{}"), "/values", upload("ann", "none"), `"{}" <nil> name=ann q=1`},
			{set("application/json", "{}"), "/values", upload("ann", "text"), `"{}" <nil> name=ann q=1`},
			{set("application/json", "{}"), "/", upload(strings.Repeat("a", 5<<20), "none"), `"{}" <nil>`},
			{set("application/x-www-form-urlencoded", "name=ann"), "/", upload("ann", "text"), `"name=ann" <nil>`},
			{set("application/x-www-form-urlencoded", "name=ann"), "/values", upload("ann", "none"), `"name=ann" <nil> name=ann q=1`},
			{set("text/plain", "a -- b"), "/values", upload("ann", "text"), `"a -- b" <nil> name=ann q=1`},
			{set("text/plain", ""), "/values", upload("ann", "text"), `"" <nil> name=ann q=1`},
			{set("", "same type"), "/values", upload("ann", "text"), `"same type" <nil> name=ann q=1`},
			{passFile, "/values", upload("ann", "text"), `"text" <nil> name=ann q=1`},
			{passFile, "/", upload("ann", " \n"), `" \n" <nil>`},
			{passFile, "/", upload("ann", ""), `"" <nil>`},
			{func(r *http.Request) { r.Body = http.NoBody }, "/values", upload("ann", "text"), `"" <nil> name=ann q=1`},
			{func(r *http.Request) { set("", "")(r); r.ContentLength = 0 }, "/", upload("ann", "text"), `"" <nil>`},
			{forget, "/values", upload("ann", "none"), `"new" <nil> name= q=1`},
			{failing, "/", upload("ann", "none"), `"" unexpected EOF`},
			{wrap, "/values", upload("ann", "none"), `"" <nil> name=ann q=1`},
		} {
			adapt = c.adapt
			s.compare("200 "+c.want, func(node string) string {
				return describe(s.client.Post(s.url(node, c.path+"?q=1"), "multipart/form-data; boundary=XX", strings.NewReader(c.body)))
			})
		}
	})
}

// postParts sends a multipart form, with a pause after each piece.
func (s *site) postParts(node, path string, pieces ...string) (*http.Response, error) {
	body, upload := io.Pipe()
	s.wg.Go(func() {
		defer upload.Close()
		for _, piece := range pieces {
			io.WriteString(upload, piece)
			time.Sleep(time.Second)
		}
	})
	return s.client.Post(s.url(node, path), "multipart/form-data; boundary=XX", body)
}

// TestRestOfWrappedFormIsNoBody: middleware has not set a body if it has only wrapped the client's,
// even if that is closed or has a blank line left.
func TestRestOfWrappedFormIsNoBody(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		s.outer = func(next http.Handler) http.Handler {
			return http.MaxBytesHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.PostFormValue("token"); r.URL.Path == "/closed" {
					r.Body.Close()
				}
				next.ServeHTTP(w, r)
			}), 1<<20)
		}
		s.listen(entries...)
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			fmt.Fprintf(w, "%s %q %v", r.FormValue("name"), body, err)
		})

		for form, want := range map[string]string{
			namePart + lastPart:            `200 ann "" <nil>`,
			namePart + filePart + lastPart: `200 ann "" kith: read the body: middleware outside`,
		} {
			for _, node := range entries {
				for path, pieces := range map[string][]string{"/closed": {form}, "/open": {form, "\r\n"}} {
					if got := describe(s.postParts(node, path, pieces...)); !strings.HasPrefix(got, want) {
						t.Errorf("%s at %s: got %q, want %q", path, node, got, want)
					}
				}
			}
		}
	})
}

// parseOutside reads a field, as a guard against CSRF does.
func parseOutside(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.PostFormValue("token")
		next.ServeHTTP(w, r)
	})
}

// chunkedForm returns a request whose body ends a second after its multipart form.
func (s *site) chunkedForm(ctx context.Context, node string) *http.Request {
	body, upload := io.Pipe()
	s.wg.Go(func() {
		defer upload.Close()
		io.WriteString(upload, namePart+lastPart)
		time.Sleep(time.Second)
	})

	r := sim.NoError(http.NewRequestWithContext(ctx, "POST", s.url(node, "/"), body))
	r.Header.Set("Content-Type", "multipart/form-data; boundary=XX")
	return r
}

func TestHangUpAfterChunkedFormEndsHandler(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		ended := make(chan string, 1)
		s.outer = parseOutside
		s.serveAllWays(func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			select {
			case <-r.Context().Done():
				ended <- "by the hang-up"
			case <-time.After(20 * time.Second):
				ended <- "by itself"
			}
		})

		s.compare("by the hang-up", func(node string) string {
			ctx, cancel := context.WithTimeout(s.ctx, 3*time.Second)
			defer cancel()
			describe(s.client.Do(s.chunkedForm(ctx, node)))
			return <-ended
		})
	})
}

func TestTrailerAfterChunkedFormArrives(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		s.outer = parseOutside
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, r.FormValue("name"), " ", r.Trailer.Get("Digest"))
		})

		s.compare("200 ann abc", func(node string) string {
			r := s.chunkedForm(s.ctx, node)
			r.Trailer = http.Header{"Digest": {"abc"}}
			return describe(s.client.Do(r))
		})
	})
}

// TestUnreadBodySetOutsideKeepsConnection: the client's own body has been read.
func TestUnreadBodySetOutsideKeepsConnection(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.PostFormValue("token")
				r.Body = io.NopCloser(strings.NewReader(r.PostForm.Encode()))
				next.ServeHTTP(w, r)
			})
		}
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.FormValue("name")) })

		s.compare("200 ann, closes: false", func(node string) string {
			reply := sim.NoError(s.postParts(node, "/", namePart+lastPart))
			return fmt.Sprint(describe(reply, nil), ", closes: ", reply.Close)
		})
	})
}

// TestPendingReadOfBodySetOutsideSparesConnection: the handler answers during a read of the middleware's
// body, as httputil.ReverseProxy does if its backend refuses an upload.
func TestPendingReadOfBodySetOutsideSparesConnection(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/upload" {
					r.PostFormValue("token")
					body, converter := io.Pipe()
					defer body.Close()
					s.wg.Go(func() {
						defer converter.Close()
						converter.Write(make([]byte, 64<<10))
						time.Sleep(5 * time.Second)
					})
					r.Body = body
				}
				next.ServeHTTP(w, r)
			})
		}
		s.listen("charlie")
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/upload" {
				echo("alpha")(w, r)
				return
			}
			s.wg.Go(func() { io.Copy(io.Discard, r.Body) })
			time.Sleep(time.Second)
			w.WriteHeader(http.StatusForbidden)
		})

		form := strings.NewReader(namePart + lastPart)
		if got := describe(s.client.Post(s.url("charlie", "/upload"), "multipart/form-data; boundary=XX", form)); got != "403 " {
			t.Errorf("the upload: got %q", got)
		}
		time.Sleep(10 * time.Second)
		s.expect("charlie", "/", "200 alpha body")
	})
}
