package forward

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"flag"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/kith-go/kith/transport"
)

var update = flag.Bool("update", false, "rewrite testdata/frames.txt")

func sampleHead() requestHead {
	r := httptest.NewRequest("PUT", "http://ann:pw@example.com/a%2Fb?c=d", strings.NewReader("body"))
	r.Header, r.Trailer = http.Header{"Name": {"1", "2"}}, http.Header{"Sum": nil}
	return requestHead{request: r, replyHeader: http.Header{"Vary": {"Origin"}}, hasBody: true, hijackable: true}
}

func headWithForm() requestHead {
	head := sampleHead()
	r := head.request
	r.Form, r.PostForm = url.Values{"c": {"d", "e"}}, url.Values{"c": {"e"}}
	r.MultipartForm = &multipart.Form{Value: r.PostForm}
	return head
}

func TestBodyErrorsKeepTheirKind(t *testing.T) {
	pass := func(err error) error {
		var e encoder
		e.bodyFailure(bodyFailure{err: err})
		return (&decoder{rest: string(e.data)}).bodyFailure().err
	}

	for _, kind := range bodyErrorKinds {
		sent := &net.OpError{Op: "read", Err: kind}
		if got := pass(sent); pass(kind) != kind || !errors.Is(got, kind) || got.Error() != sent.Error() || os.IsTimeout(got) != sent.Timeout() {
			t.Errorf("%v has become %#v", sent, got)
		}
	}
}

// TestFramesStay: nodes of different releases exchange them.
func TestFramesStay(t *testing.T) {
	var e encoder
	e.begin(frameRequest).request(sampleHead())
	e.begin(frameBodyError).bodyFailure(bodyFailure{err: &http.MaxBytesError{Limit: 3}})
	for _, kind := range []frameKind{
		frameAdmitted, frameData, frameEnd, frameContinue, frameStatus,
		frameFlush, frameReadDeadline, frameWriteDeadline, frameHijack, frameAbort, frameAbandon,
	} {
		e.begin(kind)
	}

	// These have optional fields.
	e.begin(frameRequest).request(headWithForm())
	for _, kind := range []error{os.ErrDeadlineExceeded, io.ErrUnexpectedEOF, gzip.ErrHeader} {
		e.begin(frameBodyError).bodyFailure(bodyFailure{err: &readError{"text", kind}, canceled: true})
	}
	e.end()

	const path = "testdata/frames.txt"
	got := []byte(hex.Dump(e.data))
	if *update {
		os.WriteFile(path, got, 0o644)
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the frames differ from %s (%v):\n%s", path, err, got)
	}
}

// stoppedStream is a stream that the other side closes when it has taken so many bytes.
type stoppedStream int

func (s stoppedStream) Write(p []byte) (int, error) { return min(int(s), len(p)), transport.ErrStopped }

// TestWholeFrameCountsAsSent: a handler can finish before the write of its request has returned. An
// error would then make the entry send the request again.
func TestWholeFrameCountsAsSent(t *testing.T) {
	for taken, want := range map[stoppedStream]error{frameHead - 1: transport.ErrStopped, frameHead: nil} {
		if err := new(encoder).begin(frameRequest).send(taken); err != want {
			t.Errorf("after %d bytes: got %v, want %v", taken, err, want)
		}
	}
}

func FuzzRequest(f *testing.F) {
	var e encoder
	e.request(headWithForm())
	for _, size := range []int{0, 1, 20, len(e.data) - 1, len(e.data)} {
		f.Add(string(e.data[:size]))
	}

	f.Fuzz(func(t *testing.T, payload string) {
		d := decoder{rest: payload}
		head := d.request()
		if d.err != nil {
			return
		}

		var e encoder
		e.request(head)
		d = decoder{rest: string(e.data)}
		if again := d.request(); d.err != nil || !reflect.DeepEqual(head, again) {
			t.Errorf("%+v has become %+v (%v)", head.request, again.request, d.err)
		}
	})
}
