package cluster

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/kith-go/kith/openstack"
)

// container stores backups in a container of the object storage.
type container struct {
	client *openstack.Client
	name   string
}

// Put creates the container if necessary, and uploads an object. It writes the backup to a temporary
// file first, because a node holds extra memory until the backup is written, and agents do not wait
// for slow readers.
func (c container) Put(ctx context.Context, name string, write func(io.Writer) error) (int64, error) {
	if err := c.client.CreateContainer(ctx, c.name, nil); err != nil {
		return 0, err
	}

	f, err := os.CreateTemp("", "kith-backup-")
	if err != nil {
		return 0, err
	}
	os.Remove(f.Name())       // at once, so that a killed process leaves no copy of the state
	defer os.Remove(f.Name()) // for Windows, which does not remove open files
	defer f.Close()

	if err := write(f); err != nil {
		return 0, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}

	object, err := c.client.Upload(ctx, c.name, name, f, openstack.UploadOptions{ContentType: "application/octet-stream"})
	return object.Size, err
}

// List returns the sizes of the objects whose names begin with prefix.
func (c container) List(ctx context.Context, prefix string) (map[string]int64, error) {
	sizes := make(map[string]int64)
	for object, err := range c.client.Objects(ctx, c.name, prefix) {
		if err != nil {
			return nil, err
		}
		sizes[object.Name] = object.Size
	}
	return sizes, nil
}

// Delete removes an object, if it exists.
func (c container) Delete(ctx context.Context, name string) error {
	if err := c.client.DeleteObject(ctx, c.name, name); !errors.Is(err, openstack.ErrNotFound) {
		return err
	}
	return nil
}
