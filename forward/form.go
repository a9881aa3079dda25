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

// errFormLost is the read error of a body whose content would otherwise be missing silently.
var errFormLost = errors.New("kith: read the body: middleware outside of forward.Handler has parsed the multipart form, " +
	"whose files and large values are not forwarded; move that middleware into the handler that is passed to Serve")

// withCarriedForm returns r, or a copy of r if outer middleware has parsed a form. The copy's Form,
// PostForm and MultipartForm hold the parts of the form that the handler gets. Files are dropped,
// even for a handler on this node: otherwise a program would work only while its client happens to
// reach the leader.
func withCarriedForm(r *http.Request) *http.Request {
	if r.Form == nil && r.PostForm == nil && r.MultipartForm == nil {
		return r
	}
	r = new(*r)

	content := contentOf(r)
	if content == parsable {
		r.Form, r.PostForm, r.MultipartForm = nil, nil, nil
		return r
	}

	rest := io.ReadCloser(http.NoBody)
	if form := r.MultipartForm; form != nil && len(form.File) > 0 {
		r.MultipartForm, rest = nil, lostBody{}
	}
	if content == spent {
		r.Body = rest
	}

	if r.Form = withCurrentQuery(r); sizeOf(r.Form) > maxFormSize {
		return withFormInBody(r)
	}
	return r
}

// bodyContent describes what is left in a body after middleware has parsed a form.
type bodyContent int

const (
	parsable bodyContent = iota // all that the handler needs to parse the request by itself
	spent                       // nothing
	replaced                    // something other than the multipart form
)

// contentOf looks at the body of r, which it may wrap.
func contentOf(r *http.Request) bodyContent {
	switch form := r.MultipartForm; {
	case form != nil && len(form.Value)+len(form.File) > 0:
		return contentAfterMultipart(r)
	case form == nil && len(r.PostForm) > 0:
		if start, _ := peek(r); len(start) == 0 {
			return spent
		}
	}
	return parsable
}

// contentAfterMultipart distinguishes the client's exhausted body from a restored or replaced one.
func contentAfterMultipart(r *http.Request) bodyContent {
	if r.Body == nil || isServersOwn(r.Body) { // at most an epilogue is left
		if r.ProtoMajor == 1 || len(r.Trailer) > 0 {
			peek(r) // only at the end of the body does the server read trailers and, with HTTP/1, watch for a hang-up
		}
		return spent
	}

	// A blank body may be a wrapper of the client's, unless the request shows that middleware has set it.
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	boundary := parameters["boundary"]
	_, isFile := r.Body.(multipart.File)
	isSet := isFile || r.Body == http.NoBody || r.ContentLength == 0 || boundary == ""

	switch start, err := peek(r); {
	case len(bytes.TrimSpace(start)) == 0 && !isSet && isEndOfBody(err):
		return spent
	case r.Form == nil, boundary != "" && bytes.Contains(start, []byte("--"+boundary)):
		return parsable
	}
	return replaced
}

// isEndOfBody reports whether err means that a server's body is exhausted or closed.
func isEndOfBody(err error) bool {
	const closedHTTP2 = "body closed by handler" // package http does not export this error
	return err == io.EOF || errors.Is(err, http.ErrBodyReadAfterClose) || err != nil && err.Error() == closedHTTP2
}

// withCurrentQuery returns r.Form with the parameters that middleware has set in the URL, or
// removed from it. The middleware's changes take precedence over the client's values, since they
// may carry an identity.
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
	switch {
	case r.Body != http.NoBody: // middleware has set it, or files are lost
	case r.MultipartForm != nil:
		r.Body = lostBody{}
	default:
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

// peek returns the beginning of a body, and the error after it if the body is short. It replaces
// r.Body by one that still has those bytes.
func peek(r *http.Request) ([]byte, error) {
	if r.Body == nil {
		return nil, io.EOF
	}

	buffered := bufio.NewReader(r.Body)
	r.Body = struct {
		io.Reader
		io.Closer
	}{buffered, r.Body}
	return buffered.Peek(buffered.Size())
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
