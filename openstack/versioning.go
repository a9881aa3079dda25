package openstack

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/gophercloud/gophercloud/v2"
)

// versioning is the way in which a container keeps earlier versions of its objects.
type versioning int

const (
	unversioned versioning = iota
	// versionHistory keeps the versions that are replaced or deleted.
	versionHistory
	// versionStack keeps the versions that are replaced. Each deletion destroys the current version
	// and restores the one before it.
	versionStack
)

// versioning asks a container how it keeps versions. If the user may access its objects but not its
// properties, the result is versionStack, which demands the most care.
func (c *Client) versioning(ctx context.Context, container string) (versioning, error) {
	resp, err := c.storage(ctx, "get container "+container, http.MethodHead, objectPath(container, ""), &gophercloud.RequestOpts{
		OkCodes: []int{http.StatusOK, http.StatusNoContent},
		// Swift 2.30 sends an empty chunk after this reply, which would corrupt the next reply on
		// the connection.
		MoreHeaders: map[string]string{"Connection": "close"},
	})
	if reply, ok := errors.AsType[*Error](err); ok && reply.Status == http.StatusForbidden {
		return versionStack, nil
	}

	switch {
	case errors.Is(err, ErrNotFound):
		return unversioned, nil
	case err != nil:
		return unversioned, err
	case resp.Header.Get("X-Versions-Location") != "":
		return versionStack, nil
	case resp.Header.Get("X-History-Location") != "":
		return versionHistory, nil
	case resp.Header.Get("X-Versions-Enabled") != "": // "False" means suspended: versions remain
		return versionHistory, nil
	}
	return unversioned, nil
}

// deleteCurrent deletes the current version of an object. After an unknown outcome it sends the
// request again, unless that could destroy the previous version too.
func (c *Client) deleteCurrent(ctx context.Context, op, container, path string) error {
	first := &delivery{once: true}
	_, err := c.storage(withDelivery(ctx, first), op, http.MethodDelete, path, nil)
	if err == nil || !first.maybeDone {
		return err
	}

	if mode, unknown := c.versioning(ctx, container); unknown != nil || mode == versionStack {
		return fmt.Errorf("%w; the object may have been deleted", err)
	}
	if _, err = c.storage(ctx, op, http.MethodDelete, path, nil); errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
