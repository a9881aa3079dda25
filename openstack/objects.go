package openstack

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"iter"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"
)

const (
	// md5Header holds the MD5 of a static large object. The ETag of such an object is not its MD5.
	md5Header = "X-Object-Meta-Md5"
	// manifestHeader says where the segments of a dynamic large object are.
	manifestHeader = "X-Object-Manifest"
)

var errNoName = errors.New("openstack: an object needs a name")

// Object is a file in a container.
type Object struct {
	Name        string
	Size        int64
	ContentType string
	Modified    time.Time
	// MD5 is the checksum of the content, in hexadecimal. For an object that consists of segments,
	// MD5 is empty in lists. It is always empty if another program has uploaded the object in
	// segments without X-Object-Meta-Md5. For a dynamic large object, lists show the size and MD5 of
	// the empty manifest.
	MD5 string
	// Header has the headers of the object, for example X-Object-Meta-Color and X-Delete-At. It is nil in lists.
	Header http.Header
}

// Objects lists the objects in a container whose names begin with prefix, by name. After an error, the iteration
// ends.
func (c *Client) Objects(ctx context.Context, container, prefix string) iter.Seq2[Object, error] {
	type entry struct {
		Name        string
		Hash        string
		Bytes       int64
		ContentType string `json:"content_type"`
		Modified    string `json:"last_modified"`
		SLO         string `json:"slo_etag"`
	}
	return listStorage(ctx, c, "list container "+container, objectPath(container, ""), prefix, func(e entry) (string, Object) {
		o := Object{Name: e.Name, Size: e.Bytes, ContentType: e.ContentType, Modified: storageTime(e.Modified), MD5: e.Hash}
		if e.SLO != "" {
			o.MD5 = ""
		}
		return e.Name, o
	})
}

// Object returns the properties of an object, or [ErrNotFound].
func (c *Client) Object(ctx context.Context, container, name string) (Object, error) {
	if name == "" { // the request would be about the container
		return Object{}, errNoName
	}
	resp, err := c.storage(ctx, "get object "+container+"/"+name, http.MethodHead, objectPath(container, name), nil)
	if err != nil {
		return Object{}, err
	}
	return newObject(name, resp), nil
}

// newObject reads the properties of an object from the headers of a reply to GET or HEAD.
func newObject(name string, resp *http.Response) Object {
	o := Object{Name: name, Size: resp.ContentLength, ContentType: resp.Header.Get("Content-Type"), Header: resp.Header}
	o.Modified, _ = http.ParseTime(resp.Header.Get("Last-Modified"))
	o.MD5 = contentMD5(resp.Header)
	return o
}

// contentMD5 returns the MD5 of an object's content, or "" if it is unknown. Any program can write
// anything to md5Header, so contentMD5 uses that header only if the cloud has no checksum of its
// own.
func contentMD5(header http.Header) string {
	switch {
	case static(header):
		return parseMD5(header.Get(md5Header))
	case dynamic(header): // its content can change while its headers stay
		return ""
	}
	return etag(header)
}

// static reports whether an object is a static large object: a list of segments.
func static(header http.Header) bool {
	return strings.EqualFold(header.Get("X-Static-Large-Object"), "true")
}

// dynamic reports whether an object is a dynamic large object: all objects with some prefix.
func dynamic(header http.Header) bool { return header.Get(manifestHeader) != "" }

// etag returns the ETag of a reply if it is an MD5, and otherwise "".
func etag(header http.Header) string {
	return parseMD5(strings.Trim(strings.TrimPrefix(header.Get("Etag"), "W/"), `"`))
}

// parseMD5 converts an MD5 in hexadecimal or base64 to lowercase hexadecimal, and other text to "".
func parseMD5(text string) string {
	digest, err := hex.DecodeString(text)
	if err != nil {
		digest, err = base64.StdEncoding.DecodeString(text)
	}
	if err != nil || len(digest) != md5.Size {
		return ""
	}
	return hex.EncodeToString(digest)
}

// DeleteObject deletes an object and its segments. It fails with [ErrNotFound] if the object does
// not exist. In a versioned container the segments stay, because a version may need them.
//
// In a container with X-Versions-Location, each deletion restores the previous version. There, a
// request whose outcome is unknown is not sent again.
func (c *Client) DeleteObject(ctx context.Context, container, name string) error {
	segments, err := c.segments(ctx, container, name)
	if err != nil {
		return err
	}

	err = c.deleteCurrent(ctx, "delete object "+container+"/"+name, container, objectPath(container, name))
	if err != nil {
		return err
	}

	c.releaseSegments(ctx, container, name, segments)
	return nil
}

// CopyObject copies an object within the cloud, together with its headers, and replaces the target
// as [Client.Upload] does. The headers, which may be nil, are added. Clouds limit the size of
// copies, usually to 5 GiB.
func (c *Client) CopyObject(
	ctx context.Context, container, name, toContainer, toName string, header map[string]string,
) error {
	replaced, err := c.segments(ctx, toContainer, toName)
	if err != nil {
		return err
	}

	headers := map[string]string{"X-Copy-From": objectPath(container, name)}
	maps.Copy(headers, header)
	_, err = c.storage(ctx, "copy object "+container+"/"+name, http.MethodPut, objectPath(toContainer, toName),
		&gophercloud.RequestOpts{MoreHeaders: headers})
	if err != nil {
		return err
	}

	c.releaseSegments(ctx, toContainer, toName, replaced)
	return nil
}
