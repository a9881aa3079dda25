package cloudtest

import (
	"context"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/flavors"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/imagedata"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"
)

// ImageContent is the content of the images that [NewImage] creates.
const ImageContent = "no operating system"

// Client is the subset of *openstack.Client's methods that this package uses.
type Client interface {
	Service(ctx context.Context, serviceType string) (*gophercloud.ServiceClient, error)
}

// NewFlavor creates a flavor with 2 CPUs, 512 MiB and 3 GiB in a real cloud, and returns its ID. It
// is deleted when the test ends.
func NewFlavor(t testing.TB, client Client, name string) string {
	t.Helper()
	ctx := context.Background()
	nova, err := client.Service(ctx, "compute")
	check(t, err)

	flavor, err := flavors.Create(ctx, nova, flavors.CreateOpts{Name: name, VCPUs: 2, RAM: 512, Disk: new(3)}).Extract()
	check(t, err)
	t.Cleanup(func() { check(t, flavors.Delete(ctx, nova, flavor.ID).ExtractErr()) })
	return flavor.ID
}

// NewImage creates an active image in a real cloud, and returns its ID. It is deleted when the test
// ends.
func NewImage(t testing.TB, client Client, name string) string {
	t.Helper()
	ctx := context.Background()
	glance, err := client.Service(ctx, "image")
	check(t, err)

	image, err := images.Create(ctx, glance, images.CreateOpts{
		Name:            name,
		ContainerFormat: "bare",
		DiskFormat:      "raw",
	}).Extract()
	check(t, err)
	t.Cleanup(func() { check(t, images.Delete(ctx, glance, image.ID).ExtractErr()) })

	check(t, imagedata.Upload(ctx, glance, image.ID, strings.NewReader(ImageContent)).ExtractErr())
	return image.ID
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
