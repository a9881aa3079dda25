package forward

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// maxFormSize leaves room in a frameRequest for three copies of the values.
const maxFormSize = 4 << 20

// errFormLost is the error of a body whose content would otherwise be missing without a sign.
var errFormLost = errors.New("kith: read the body: middleware outside of forward.Handler has parsed the multipart form, " +
	"whose files and large values are not forwarded; move that middleware into the handler that is passed to Serve")

// withCarriedForm returns r, or a copy whose Form, PostForm and MultipartForm are what the handler gets
// of a form that outer middleware has parsed. Files stay behind, also for a handler on this node:
// otherwise a program would work only while its client happens to reach the leader.
func withCarriedForm(r *http.Request) *http.Request {
	if r.Form == nil && r.PostForm == nil && r.MultipartForm == nil {
		return r
	}
	r = new(*r)

	switch form := r.MultipartForm; {
	case !isSpent(r):
		r.Form, r.PostForm, r.MultipartForm = nil, nil, nil // the handler parses it again
		return r
	case form != nil && len(form.File) > 0:
		r.MultipartForm, r.Body = nil, lostBody{}
	default:
		r.Body = http.NoBody
	}

	if r.Form = withCurrentQuery(r); sizeOf(r.Form) > maxFormSize {
		return withFormInBody(r)
	}
	return r
}

// isSpent reports whether the parsed form has content that the body no longer has.
func isSpent(r *http.Request) bool {
	if form := r.MultipartForm; form != nil { // its reader may have left the last bytes
		return len(form.Value)+len(form.File) > 0 && !bytes.Contains(peek(r), []byte("--"+boundaryOf(r)))
	}
	return len(r.PostForm) > 0 && len(peek(r)) == 0
}

// withCurrentQuery returns r.Form with the parameters that middleware has set in the URL, or removed
// from it. Those take precedence over the client's, since they may carry an identity.
func withCurrentQuery(r *http.Request) url.Values {
	_, text, _ := strings.Cut(r.RequestURI, "?")
	sent, _ := url.ParseQuery(text)
	form, query := make(url.Values), r.URL.Query()
	maps.Copy(form, r.Form)

	for name := range sent {
		if !query.Has(name) {
			delete(form, name)
		}
	}
	for name, values := range query {
		if !slices.Equal(values, sent[name]) {
			form[name] = values
		}
	}
	return form
}

// withFormInBody undoes withCarriedForm, for a frameRequest that cannot carry the form.
func withFormInBody(r *http.Request) *http.Request {
	r = new(*r)
	if r.MultipartForm != nil {
		r.Body = lostBody{}
	} else if r.Body == http.NoBody {
		text := r.PostForm.Encode()
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
	}

	r.Form, r.PostForm, r.MultipartForm = nil, nil, nil
	return r
}

func sizeOf(form url.Values) (size int) {
	for name, values := range form {
		for _, value := range values {
			size += len(name) + len(value)
		}
	}
	return size
}

func boundaryOf(r *http.Request) string {
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return parameters["boundary"]
}

// peek returns the beginning of a body that middleware has parsed and then restored. It replaces
// r.Body by one that still has those bytes.
func peek(r *http.Request) []byte {
	if r.Body == nil {
		return nil
	}

	buffered := bufio.NewReader(r.Body)
	r.Body = struct {
		io.Reader
		io.Closer
	}{buffered, r.Body}
	start, _ := buffered.Peek(buffered.Size())
	return start
}

type lostBody struct{}

func (lostBody) Read([]byte) (int, error) { return 0, errFormLost }
func (lostBody) Close() error             { return nil }

// form adds the parsed form of r to a frameRequest, if there is one.
func (e *encoder) form(r *http.Request) {
	if r.Form == nil {
		return
	}

	e.flags(r.MultipartForm != nil)
	e.header(http.Header(r.Form))
	e.header(http.Header(r.PostForm))
	if r.MultipartForm != nil {
		e.header(r.MultipartForm.Value)
	}
}

func (d *decoder) form(r *http.Request) {
	if d.rest == "" {
		return
	}

	var isMultipart bool
	d.flags(&isMultipart)
	r.Form, r.PostForm = url.Values(d.header(http.Header{})), url.Values(d.header(http.Header{}))
	if isMultipart {
		r.MultipartForm = &multipart.Form{Value: d.header(http.Header{}), File: map[string][]*multipart.FileHeader{}}
	}
}
