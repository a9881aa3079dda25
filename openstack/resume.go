package openstack

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"
)

const (
	// uploadTime is the layout of the time in the names of segments: OBJECT/TIME/NUMBER.
	uploadTime = "20060102T150405.000000000Z"

	// incomplete is the name of an empty object beside the segments of an upload whose manifest has
	// not been sent. It exists in versioned containers only, where nothing else distinguishes those
	// segments from the segments of an earlier version.
	incomplete = "incomplete"
)

// segmentName matches the part of a segment's name after the object's name. It excludes segments of
// other programs and of other objects, such as the segments of a/b when the object is a.
var segmentName = regexp.MustCompile(`^(\d{8}T\d{6}\.\d{9}Z/)(\d{8}|` + incomplete + `)$`)

// interrupted returns the prefix and the segments of the latest upload of the object that did not
// complete, or "" if there is none. inUse names the segments of the existing object, which are never
// reused.
func (u *upload) interrupted(ctx context.Context, inUse []string) (string, map[string]Object, error) {
	uploads := map[string]map[string]Object{} // by prefix
	var prefixes, marked, used []string

	for o, err := range u.client.Objects(ctx, segmentContainer(u.container), u.name+"/") {
		if err != nil {
			return "", nil, err
		}
		match := segmentName.FindStringSubmatch(strings.TrimPrefix(o.Name, u.name+"/"))
		if match == nil {
			continue
		}

		prefix := u.name + "/" + match[1]
		if uploads[prefix] == nil {
			uploads[prefix] = map[string]Object{}
			prefixes = append(prefixes, prefix)
		}
		switch {
		case match[2] == incomplete:
			marked = append(marked, prefix)
		case slices.Contains(inUse, o.Name):
			used = append(used, prefix)
		default:
			uploads[prefix][o.Name] = o
		}
	}

	for _, prefix := range slices.Backward(prefixes) {
		if slices.Contains(used, prefix) || u.versioned && !slices.Contains(marked, prefix) {
			continue
		}
		if u.versioned { // lists can be out of date
			path := objectPath(segmentContainer(u.container), prefix+incomplete)
			_, err := u.client.storage(ctx, u.op(), http.MethodHead, path, &gophercloud.RequestOpts{MoreHeaders: newest()})
			if errors.Is(err, ErrNotFound) {
				continue
			}
			if err != nil {
				return "", nil, err
			}
		}
		return prefix, uploads[prefix], nil
	}
	return "", nil, nil
}

// markIncomplete allows later uploads to reuse and replace the segments with a prefix.
func (u *upload) markIncomplete(ctx context.Context, prefix string) error {
	if !u.versioned {
		return nil
	}
	u.stored = append(u.stored, prefix+incomplete)
	return u.put(ctx, objectPath(segmentContainer(u.container), prefix+incomplete), nil, u.segmentHeader())
}

// markComplete reverses markIncomplete.
func (u *upload) markComplete(ctx context.Context, prefix string) error {
	if !u.versioned {
		return nil
	}
	path := objectPath(segmentContainer(u.container), prefix+incomplete)
	_, err := u.client.storage(ctx, u.op(), http.MethodDelete, path, nil)
	return err
}
