package openstack

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"
)

// segmentContainer returns the name of the container that holds the segments of the objects in the
// given container. Other OpenStack clients use the same name.
func segmentContainer(container string) string { return container + "_segments" }

// segments returns the names of the segments that an object owns: the segments below the object's
// name in the container for segments. Segments in other places may be shared with other objects. It
// returns none if the object does not exist.
func (c *Client) segments(ctx context.Context, container, name string) ([]string, error) {
	if name == "" { // the request would be about the container
		return nil, errNoName
	}

	// A link does not own the segments of its target, and an outdated Swift replica lists the wrong
	// segments.
	op := "get object " + container + "/" + name
	resp, err := c.storage(ctx, op, http.MethodHead, objectPath(container, name)+"?symlink=get",
		&gophercloud.RequestOpts{MoreHeaders: newest()})

	var names []string
	switch {
	case err != nil:
	case static(resp.Header):
		names, err = c.staticSegments(ctx, container, name)
	case dynamic(resp.Header):
		names, err = c.dynamicSegments(ctx, container, name, resp.Header.Get(manifestHeader))
	}
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return names, err
}

// newest returns the headers that make Swift ask all its replicas and answer from the newest.
func newest() map[string]string { return map[string]string{"X-Newest": "true"} }

// staticSegments reads the manifest of a static large object.
func (c *Client) staticSegments(ctx context.Context, container, name string) ([]string, error) {
	var manifest []struct {
		Path string `json:"name"` // /container/object
	}
	op := "get the segments of object " + container + "/" + name
	_, err := c.storage(ctx, op, http.MethodGet, objectPath(container, name)+"?multipart-manifest=get",
		&gophercloud.RequestOpts{JSONResponse: &manifest, MoreHeaders: newest()})
	if err != nil {
		return nil, err
	}

	var names []string
	for _, entry := range manifest {
		segment, ok := strings.CutPrefix(entry.Path, "/"+segmentContainer(container)+"/")
		if ok && strings.HasPrefix(segment, name+"/") {
			names = append(names, segment)
		}
	}
	return names, nil
}

// dynamicSegments lists the segments of a dynamic large object, whose manifest is the text
// CONTAINER/PREFIX in URL encoding.
func (c *Client) dynamicSegments(ctx context.Context, container, name, manifest string) ([]string, error) {
	if decoded, err := url.PathUnescape(manifest); err == nil {
		manifest = decoded
	}
	prefix, ok := strings.CutPrefix(manifest, segmentContainer(container)+"/")
	if !ok || !strings.HasPrefix(prefix, name+"/") {
		return nil, nil
	}

	var names []string
	for segment, err := range c.Objects(ctx, segmentContainer(container), prefix) {
		if err != nil {
			return nil, err
		}
		// Deeper names may belong to other objects. For example, a/b/1 has the prefix a/, but may be
		// a segment of a/b.
		if !strings.Contains(strings.TrimPrefix(segment.Name, prefix), "/") {
			names = append(names, segment.Name)
		}
	}
	return names, nil
}

// releaseSegments deletes the former segments of an object that was replaced or deleted. It keeps
// the segments that the object still uses, and keeps all segments if an earlier version may need
// them.
func (c *Client) releaseSegments(ctx context.Context, container, name string, former []string) {
	if len(former) == 0 {
		return
	}

	mode, err := c.versioning(ctx, container)
	if err == nil && mode != unversioned {
		return
	}
	var inUse []string
	if err == nil {
		inUse, err = c.segments(ctx, container, name)
	}
	if err != nil {
		c.warnOfSegments(container, former[0], err)
		return
	}

	used := func(segment string) bool { return slices.Contains(inUse, segment) }
	c.deleteSegments(ctx, container, slices.DeleteFunc(former, used))
}

// deleteSegments deletes segments of the objects in a container. Segments that cannot be deleted
// stay: they cost space, but do no other harm.
func (c *Client) deleteSegments(ctx context.Context, container string, names []string) {
	for _, name := range names {
		path := objectPath(segmentContainer(container), name)
		_, err := c.storage(ctx, "delete segment "+name, http.MethodDelete, path, nil)
		if err != nil && !errors.Is(err, ErrNotFound) {
			c.warnOfSegments(container, name, err)
			return
		}
	}
}

func (c *Client) warnOfSegments(container, first string, err error) {
	c.session.logger.Warn("openstack: unused segments remain",
		"first", objectPath(segmentContainer(container), first), "error", err)
}
