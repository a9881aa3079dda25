package openstack

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"
)

// Container holds objects.
type Container struct {
	Name string
	// Objects and Bytes are the number of objects in the container and their total size. The service
	// updates them with a delay.
	Objects  int64
	Bytes    int64
	Modified time.Time
}

// CreateContainer creates a container. It succeeds if the container exists already. The headers may be nil. The
// Object Storage API defines them: for example, X-Container-Read: ".r:*" makes the objects public.
func (c *Client) CreateContainer(ctx context.Context, name string, header map[string]string) error {
	_, err := c.storage(ctx, "create container "+name, http.MethodPut, objectPath(name, ""), &gophercloud.RequestOpts{
		MoreHeaders: header,
	})
	return err
}

// DeleteContainer deletes an empty container. It fails with [ErrConflict] if it holds objects, and with
// [ErrNotFound] if it does not exist.
func (c *Client) DeleteContainer(ctx context.Context, name string) error {
	_, err := c.storage(ctx, "delete container "+name, http.MethodDelete, objectPath(name, ""), nil)
	return err
}

// Containers lists all containers by name. After an error, the iteration ends.
func (c *Client) Containers(ctx context.Context) iter.Seq2[Container, error] {
	type entry struct {
		Name     string
		Count    int64
		Bytes    int64
		Modified string `json:"last_modified"`
	}
	return listStorage(ctx, c, "list containers", "", "", func(e entry) (string, Container) {
		return e.Name, Container{Name: e.Name, Objects: e.Count, Bytes: e.Bytes, Modified: storageTime(e.Modified)}
	})
}

// storage sends a request to the object storage. The options may be nil.
func (c *Client) storage(ctx context.Context, op, method, path string, opts *gophercloud.RequestOpts) (*http.Response, error) {
	service, err := c.service(ctx, "object-store")
	if err != nil {
		return nil, wrap(op, err)
	}
	if opts == nil {
		opts = new(gophercloud.RequestOpts)
	}
	resp, err := service.Request(ctx, method, strings.TrimSuffix(service.Endpoint, "/")+path, opts)
	return resp, wrap(op, err)
}

// objectPath returns the path of a container, or of an object in it, in the URL of the account.
func objectPath(container, name string) string {
	path := "/" + url.PathEscape(container)
	if name != "" {
		path += "/" + (&url.URL{Path: name}).EscapedPath()
	}
	return path
}

// listStorage iterates over the containers of the account, or over the objects of a container.
// convert also returns the name of the item.
func listStorage[E, T any](
	ctx context.Context, c *Client, op, path, prefix string, convert func(E) (string, T),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		query := url.Values{"format": {"json"}, "prefix": {prefix}}
		for {
			var entries []E
			_, err := c.storage(ctx, op, http.MethodGet, path+"?"+query.Encode(), &gophercloud.RequestOpts{
				JSONResponse: &entries,
				OkCodes:      []int{http.StatusOK, http.StatusNoContent},
			})
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			if len(entries) == 0 {
				return
			}
			for _, entry := range entries {
				name, item := convert(entry)
				if !yield(item, nil) {
					return
				}
				query.Set("marker", name)
			}
		}
	}
}

// storageTime parses a time of the object storage, which is in UTC but has no time zone.
func storageTime(s string) time.Time {
	t, _ := time.Parse("2006-01-02T15:04:05", strings.TrimSuffix(s, "Z"))
	return t
}
