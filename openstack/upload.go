package openstack

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"mime"
	"net/http"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/gophercloud/gophercloud/v2"
)

const (
	defaultSegmentSize = 64 << 20
	maxSegments        = 1000 // per object, in a cloud with default settings
	// cleanUpFor limits how long an upload may take to delete its segments after its context has
	// ended.
	cleanUpFor = 10 * time.Second
)

// UploadOptions are the settings of [Client.Upload]. The zero value is ready to use.
type UploadOptions struct {
	// ContentType is the media type of the object. Default: detected from the extension of its name, or else from
	// its first bytes.
	ContentType string
	// Header has headers of the Object Storage API, for example X-Delete-After: "3600", or X-Object-Meta-Color:
	// "red".
	Header map[string]string
	// SegmentSize is the size of a segment in bytes. An object of this size or more is stored in
	// segments. An upload needs about twice as much memory. Default: 64 MiB. Objects have at most
	// 1000 segments.
	SegmentSize int64
	// Resume continues the latest interrupted upload of the same object: segments that the cloud has
	// already are not sent again. If this upload fails, its segments stay for the next attempt. Do
	// not set Resume while another upload of the same object is in progress. Resume within a day if
	// the object has a header X-Delete-After.
	Resume bool
	// Progress, if not nil, is called with the number of bytes that have been sent. The number can decrease if a
	// segment is sent again. The calls come from other goroutines and must not block.
	Progress func(sent int64)
}

// Upload stores everything that r returns as an object, and replaces the object if it exists. The container must
// exist.
//
// The cloud compares the MD5 of what arrives with the MD5 of what was read. If they differ, Upload
// fails with [ErrChecksum], and the object is as it was before. The object appears when all of it
// has arrived. Large objects are stored in segments, in a container whose name ends in _segments,
// which Upload creates. If the upload of a large object fails, it deletes the segments, which can
// take a few seconds after the end of ctx. The segments stay if the object may exist despite the
// error, for example after a gateway has timed out.
//
// The segments of a replaced object are deleted, unless the container keeps versions.
func (c *Client) Upload(ctx context.Context, container, name string, r io.Reader, opts UploadOptions) (Object, error) {
	u := &upload{client: c, container: container, name: name, opts: opts, whole: md5.New()}
	u.opts.SegmentSize = cmp.Or(opts.SegmentSize, defaultSegmentSize)
	if u.opts.SegmentSize < 0 {
		return Object{}, fmt.Errorf("openstack: %s: the segment size is negative", u.op())
	}

	data, err := u.read(r)
	if err != nil {
		return Object{}, err
	}
	if u.opts.ContentType == "" {
		u.opts.ContentType = cmp.Or(mime.TypeByExtension(path.Ext(name)), http.DetectContentType(data))
	}
	replaced, err := c.segments(ctx, container, name)
	if err != nil {
		return Object{}, err
	}
	if int64(len(data)) < u.opts.SegmentSize {
		err = u.put(ctx, u.objectPath(), data, u.header())
	} else {
		replaced, err = u.large(ctx, r, data, replaced)
	}
	if err != nil {
		return Object{}, err
	}
	object := Object{Name: name, Size: u.sent, ContentType: u.opts.ContentType, MD5: sum(u.whole)}
	c.releaseSegments(ctx, container, name, replaced)
	return object, nil
}

// upload is the state of one call of [Client.Upload].
type upload struct {
	client          *Client
	container, name string
	opts            UploadOptions
	whole           hash.Hash // the hash of everything that was read
	sent            int64

	// These fields are only for large objects.
	versioned bool     // the container keeps versions
	stored    []string // segments that this call has sent, and that no manifest can refer to
}

// manifestEntry is a segment in the manifest of a static large object.
type manifestEntry struct {
	Path string `json:"path"`
	MD5  string `json:"etag"`
	Size int    `json:"size_bytes"`
}

func (u *upload) op() string { return "upload object " + u.container + "/" + u.name }

func (u *upload) objectPath() string { return objectPath(u.container, u.name) }

// read returns the next segment, which may be short if it is the last. Each segment has its own
// buffer, because the transport may still be reading an earlier segment.
func (u *upload) read(r io.Reader) ([]byte, error) {
	var segment bytes.Buffer
	if _, err := io.CopyN(io.MultiWriter(&segment, u.whole), r, u.opts.SegmentSize); err != nil && err != io.EOF {
		return nil, fmt.Errorf("openstack: %s: read: %w", u.op(), err)
	}
	return segment.Bytes(), nil
}

// header returns the headers of the object.
func (u *upload) header() map[string]string {
	header := map[string]string{"Content-Type": u.opts.ContentType}
	for name, value := range u.opts.Header {
		header[http.CanonicalHeaderKey(name)] = value
	}
	return header
}

// segmentHeader returns the headers of a segment. If the object has a fixed expiry time, the segment
// expires with it. If the object has a relative lifetime, the segment gets one more day, because it
// is uploaded earlier.
func (u *upload) segmentHeader() map[string]string {
	header := map[string]string{}
	for name, value := range u.opts.Header {
		switch http.CanonicalHeaderKey(name) {
		case "X-Delete-At":
			header[name] = value
		case "X-Delete-After":
			seconds, _ := strconv.Atoi(value)
			header[name] = strconv.Itoa(seconds + 24*60*60)
		}
	}
	return header
}

// put stores data, and compares the data's MD5 with the MD5 in the reply. Clouds also refuse an
// object whose MD5 differs from the request's ETag.
func (u *upload) put(ctx context.Context, path string, data []byte, header map[string]string) error {
	digest := md5.Sum(data)
	want := hex.EncodeToString(digest[:])
	header["Etag"] = want
	if len(data) > 1<<20 {
		header["Expect"] = "100-continue" // if the token is refused, the body is not sent
	}

	sending := new(delivery)
	if u.opts.Progress != nil {
		before := u.sent
		sending.progress = func(n int64) { u.opts.Progress(before + n) }
	}
	resp, err := u.client.storage(withDelivery(ctx, sending), u.op(), http.MethodPut, path, &gophercloud.RequestOpts{
		RawBody:     bytes.NewReader(data),
		MoreHeaders: header,
	})
	if reply, ok := errors.AsType[*Error](err); ok && reply.Status == http.StatusUnprocessableEntity {
		return fmt.Errorf("openstack: %s: %w: %w", u.op(), ErrChecksum, err)
	}
	if err != nil {
		return err
	}

	// A reply without an MD5 does not indicate damage. The status 202 means that a newer object
	// exists, so its ETag is not about this upload.
	if got := etag(resp.Header); got != "" && got != want && resp.StatusCode == http.StatusCreated {
		err := u.client.deleteCurrent(ctx, "delete the damaged object "+path, u.container, path)
		return errors.Join(fmt.Errorf("openstack: %s: %w: sent %s, the cloud has %s", u.op(), ErrChecksum, want, got), err)
	}
	u.sent += int64(len(data))
	return nil
}

// large stores an object in segments, of which data is the first segment. It returns the segments
// that are not needed any more, including the segments of the object that it replaces.
func (u *upload) large(ctx context.Context, r io.Reader, data []byte, replaced []string) (unused []string, err error) {
	defer func() {
		if err != nil && !u.opts.Resume {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpFor)
			defer cancel()
			u.client.deleteSegments(ctx, u.container, u.stored)
		}
	}()

	prefix, existing, err := u.begin(ctx, replaced)
	if err != nil {
		return nil, err
	}

	var manifest []manifestEntry
	for ; len(data) > 0; data, err = u.read(r) {
		if len(manifest) == maxSegments {
			return nil, fmt.Errorf("openstack: %s: more than %d segments: set a larger segment size", u.op(), maxSegments)
		}

		name := fmt.Sprintf("%s%08d", prefix, len(manifest))
		digest := md5.Sum(data)
		entry := manifestEntry{"/" + segmentContainer(u.container) + "/" + name, hex.EncodeToString(digest[:]), len(data)}
		if existing[name].MD5 == entry.MD5 {
			u.skip(len(data))
		} else {
			u.stored = append(u.stored, name)
			if err := u.put(ctx, objectPath(segmentContainer(u.container), name), data, u.segmentHeader()); err != nil {
				return nil, err
			}
		}
		delete(existing, name)
		manifest = append(manifest, entry)
	}
	if err != nil {
		return nil, err
	}

	if err := u.markComplete(ctx, prefix); err != nil {
		return nil, err
	}
	if err := u.commit(ctx, manifest); err != nil {
		return nil, err
	}

	surplus := slices.Collect(maps.Keys(existing))
	if u.versioned { // the segments were marked as incomplete, so no version uses them
		u.client.deleteSegments(ctx, u.container, surplus)
		return nil, nil
	}
	return append(replaced, surplus...), nil
}

// begin returns the prefix for the names of the segments, and the segments that already exist. The
// segments of the existing object are never reused.
func (u *upload) begin(ctx context.Context, inUse []string) (prefix string, existing map[string]Object, err error) {
	mode, err := u.client.versioning(ctx, u.container)
	if err != nil {
		return "", nil, err
	}
	u.versioned = mode != unversioned

	if err := u.client.CreateContainer(ctx, segmentContainer(u.container), nil); err != nil {
		return "", nil, err
	}
	if u.opts.Resume {
		if prefix, existing, err = u.interrupted(ctx, inUse); err != nil {
			return "", nil, err
		}
	}

	// The prefix is unique, so that concurrent uploads of the same object do not share segments. It
	// contains the time, so that the latest upload comes last in a listing.
	prefix = cmp.Or(prefix, u.name+"/"+time.Now().UTC().Format(uploadTime)+"/")
	return prefix, existing, u.markIncomplete(ctx, prefix)
}

// commit stores the manifest, which makes the object appear.
func (u *upload) commit(ctx context.Context, manifest []manifestEntry) error {
	header := u.header()
	header[md5Header] = sum(u.whole)

	sending := &delivery{heartbeat: true}
	path := u.objectPath() + "?multipart-manifest=put&heartbeat=on"
	_, err := u.client.storage(withDelivery(ctx, sending), u.op(), http.MethodPut, path, &gophercloud.RequestOpts{
		JSONBody:    manifest,
		MoreHeaders: header,
	})
	if err != nil && sending.maybeDone {
		u.stored = nil
		return fmt.Errorf("%w; the object may have been stored, so its segments stay", err)
	}
	return err
}

func (u *upload) skip(n int) {
	u.sent += int64(n)
	if u.opts.Progress != nil {
		u.opts.Progress(u.sent)
	}
}

func sum(h hash.Hash) string { return hex.EncodeToString(h.Sum(nil)) }
