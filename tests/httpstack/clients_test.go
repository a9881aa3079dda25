package httpstack

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"sync"
)

// proxiedAddr is the address of the client according to its header X-Forwarded-For.
const proxiedAddr = "203.0.113.9"

func (x *exchange) request(method string, body io.Reader) *http.Request {
	r := must(http.NewRequestWithContext(x.ctx, method, x.server.URL+"/things/7?page=2", body))
	r.Header.Set("Origin", "https://"+r.Host)
	r.Header.Set("X-Forwarded-For", proxiedAddr)
	return r
}

func (x *exchange) send(r *http.Request) string { return describe(x.server.Client().Do(r)) }

func get(x *exchange) string { return x.send(x.request("GET", nil)) }

// readHalves causes the ending when the body of the reply has begun.
func readHalves(method string) func(*exchange) string {
	return func(x *exchange) string {
		reply, err := x.server.Client().Do(x.request(method, nil))
		if err == nil {
			defer reply.Body.Close()
			var first bytes.Buffer
			io.CopyN(&first, reply.Body, 1)
			x.midway()
			reply.Body = io.NopCloser(io.MultiReader(&first, reply.Body))
		}
		return describe(reply, err)
	}
}

func sendHalves(x *exchange) string {
	return x.upload(func(ctx context.Context, w io.WriteCloser) {
		if x.secondHalf(ctx) == nil {
			io.WriteString(w, half)
			w.Close()
		}
	})
}

func sendHalf(x *exchange) string { return x.upload(func(context.Context, io.WriteCloser) {}) }

// upload sends the first half of a body, and leaves the second one to rest.
func (x *exchange) upload(rest func(context.Context, io.WriteCloser)) string {
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()

	body, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	sending.Go(func() {
		io.WriteString(w, half)
		rest(ctx, w)
	})

	r := x.request("PUT", body)
	r.Trailer = http.Header{"Parts": {"2"}}
	return x.send(r)
}

func postForm(x *exchange) string {
	token, cookie := csrfToken()
	r := x.request("POST", strings.NewReader(url.Values{"token": {token}, "name": {"ann"}}.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(cookie)
	return x.send(r)
}

// postMultipart attaches a file, unless its content is empty.
func postMultipart(content string) func(*exchange) string {
	return func(x *exchange) string {
		token, cookie := csrfToken()
		var body bytes.Buffer
		parts := multipart.NewWriter(&body)
		parts.WriteField("token", token)
		parts.WriteField("name", "ann")
		if content != "" {
			io.WriteString(must(parts.CreateFormFile("file", "a.txt")), content)
		}
		parts.Close()

		r := x.request("POST", &body)
		r.Header.Set("Content-Type", parts.FormDataContentType())
		r.AddCookie(cookie)
		return x.send(r)
	}
}

// describe reads a reply, and returns its status, headers, body, trailers and end.
func describe(reply *http.Response, err error) string {
	if err != nil {
		return line("no reply:", err)
	}
	defer reply.Body.Close()

	end := "whole"
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		end = "broken"
	}
	reply.Header.Del("Date")
	return fmt.Sprintf("%d %v %q %v end: %s", reply.StatusCode, reply.Header, summarize(body), reply.Trailer, end)
}

func summarize(body []byte) string {
	if len(body) > 500 {
		return fmt.Sprintf("%d bytes, sum %x", len(body), crc32.ChecksumIEEE(body))
	}
	return string(body)
}
