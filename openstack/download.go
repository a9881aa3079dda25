package openstack

import (
	"context"
	"crypto/md5"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/gophercloud/gophercloud/v2"
)

// downloadStall is how long a download waits for data before it tries a new connection.
const downloadStall = patience / 2

// Reader reads the content of an object. It is not safe for concurrent use.
type Reader struct {
	// Object has the properties of the object.
	Object Object

	client    *Client
	ctx       context.Context
	container string
	body      io.ReadCloser
	hash      hash.Hash
	read      int64
	failures  int // failed attempts to resume since the last byte arrived
}

// OpenObject opens an object for reading, or fails with [ErrNotFound]. The context applies to all reads. The caller
// must close the reader.
//
// The reader compares the MD5 of what it has read with the object's MD5. At the end it returns
// [io.EOF] if they are equal, and otherwise [ErrChecksum]: do not use the data before that. If the
// connection breaks or delivers nothing for 30 seconds, the reader continues over a new connection.
// A read fails after a minute without data.
func (c *Client) OpenObject(ctx context.Context, container, name string) (*Reader, error) {
	if name == "" {
		return nil, errNoName
	}
	r := &Reader{client: c, ctx: ctx, container: container, hash: md5.New()}
	resp, err := r.get(name, map[string]string{}, http.StatusOK)
	if err != nil {
		return nil, err
	}
	r.Object = newObject(name, resp)
	r.body = resp.Body
	return r, nil
}

func (r *Reader) get(name string, header map[string]string, status int) (*http.Response, error) {
	header["Accept-Encoding"] = "identity" // the MD5 covers the bytes as they are stored
	ctx := withDelivery(r.ctx, &delivery{stallLimit: downloadStall})
	return r.client.storage(ctx, r.op(name), http.MethodGet, objectPath(r.container, name), &gophercloud.RequestOpts{
		MoreHeaders:      header,
		OkCodes:          []int{status},
		KeepResponseBody: true,
	})
}

func (r *Reader) op(name string) string { return "read object " + r.container + "/" + name }

// Read implements [io.Reader].
func (r *Reader) Read(p []byte) (int, error) {
	giveUp := time.Now().Add(patience)
	for {
		n, err := r.body.Read(p)
		r.hash.Write(p[:n])
		r.read += int64(n)
		if n > 0 || err == nil {
			r.failures = 0
			return n, nil
		}
		if err == io.EOF {
			if got := sum(r.hash); r.Object.MD5 != "" && r.Object.MD5 != got {
				return 0, fmt.Errorf("openstack: %s: %w: received %s, the cloud has %s",
					r.op(r.Object.Name), ErrChecksum, got, r.Object.MD5)
			}
			return 0, io.EOF
		}
		if err := r.reopen(err, giveUp); err != nil {
			return 0, err
		}
	}
}

// reopen continues after a read failed with err, if the object has not changed.
func (r *Reader) reopen(err error, giveUp time.Time) error {
	if r.failures++; r.failures >= maxFailures || !time.Now().Before(giveUp) || r.ctx.Err() != nil {
		return fmt.Errorf("openstack: %s: %w", r.op(r.Object.Name), err)
	}
	resp, err := r.get(r.Object.Name, map[string]string{
		"Range":    "bytes=" + strconv.FormatInt(r.read, 10) + "-",
		"If-Match": r.Object.Header.Get("Etag"),
	}, http.StatusPartialContent)
	if err != nil {
		return err
	}
	r.body.Close()
	r.body = resp.Body
	return nil
}

// Close ends the transfer.
func (r *Reader) Close() error { return r.body.Close() }
