package openstack

import (
	"context"
	"iter"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/volumes"
	"github.com/gophercloud/gophercloud/v2/pagination"
)

// Volume is a virtual disk.
type Volume struct {
	ID, Name string
	// Status is creating, then available, or in-use while a server has the volume.
	Status  string
	Size    int // GiB
	Type    string
	Created time.Time
}

// VolumeOptions describe a new volume. Size is required.
type VolumeOptions struct {
	Size int // GiB
	Name string
	// Type is a volume type of the cloud. Empty means the cloud's default type.
	Type             string
	AvailabilityZone string
	Metadata         map[string]string
	// ImageID, or SnapshotID, names the initial content of the volume. By default, the volume is
	// empty.
	ImageID, SnapshotID string
}

// CreateVolume creates a volume. It does not wait until the volume is available.
func (c *Client) CreateVolume(ctx context.Context, opts VolumeOptions) (Volume, error) {
	op := "create volume " + opts.Name
	service, err := c.service(ctx, "block-storage")
	if err != nil {
		return Volume{}, wrap(op, err)
	}
	volume, err := volumes.Create(ctx, service, volumes.CreateOpts{
		Size:             opts.Size,
		Name:             opts.Name,
		VolumeType:       opts.Type,
		AvailabilityZone: opts.AvailabilityZone,
		Metadata:         opts.Metadata,
		ImageID:          opts.ImageID,
		SnapshotID:       opts.SnapshotID,
	}, nil).Extract()
	if err != nil {
		return Volume{}, wrap(op, err)
	}
	return newVolume(*volume), nil
}

// DeleteVolume deletes a volume. It fails with [ErrNotFound] if there is none with this ID.
func (c *Client) DeleteVolume(ctx context.Context, id string) error {
	service, err := c.service(ctx, "block-storage")
	if err == nil {
		err = volumes.Delete(ctx, service, id, nil).ExtractErr()
	}
	return wrap("delete volume "+id, err)
}

// Volumes lists the volumes of the project. After an error, the iteration ends.
func (c *Client) Volumes(ctx context.Context) iter.Seq2[Volume, error] {
	return list(ctx, c, "block-storage", "list volumes",
		func(s *gophercloud.ServiceClient) pagination.Pager { return volumes.List(s, nil) },
		volumes.ExtractVolumes, newVolume)
}

func newVolume(v volumes.Volume) Volume {
	return Volume{ID: v.ID, Name: v.Name, Status: v.Status, Size: v.Size, Type: v.VolumeType, Created: v.CreatedAt}
}
