package openstack_test

import (
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// severalPages is a number of items that .ci/openstack lists on more than one page.
const severalPages = 5

// byID reads a list, in which no ID may repeat.
func byID[T any](t *testing.T, list iter.Seq2[T, error], id func(T) string) map[string]T {
	t.Helper()
	all := map[string]T{}
	for item, err := range list {
		must(t, err)
		if _, ok := all[id(item)]; ok {
			t.Errorf("%s is listed twice", id(item))
		}
		all[id(item)] = item
	}
	return all
}

// recent reports whether a time of the cloud is the present, and not in another time zone.
func recent(created time.Time) bool { return time.Since(created).Abs() < 20*time.Minute }

func TestRealFlavors(t *testing.T) {
	needRealCloud(t)
	var want []openstack.Flavor
	for i := range severalPages {
		name := fmt.Sprint("kith-test-", i)
		want = append(want, openstack.Flavor{ID: cloudtest.NewFlavor(t, client, name), Name: name, CPUs: 2, RAM: 512, Disk: 3})
	}

	listed := byID(t, client.Flavors(t.Context()), func(f openstack.Flavor) string { return f.ID })
	for _, flavor := range want {
		if listed[flavor.ID] != flavor {
			t.Errorf("got %+v, want %+v", listed[flavor.ID], flavor)
		}
	}
}

func TestRealImages(t *testing.T) {
	needRealCloud(t)
	names := map[string]string{}
	for i := range severalPages {
		name := fmt.Sprint("kith-test-", i)
		names[cloudtest.NewImage(t, client, name)] = name
	}

	listed := byID(t, client.Images(t.Context()), func(i openstack.Image) string { return i.ID })
	for id, name := range names {
		got := listed[id]
		if got.Name != name || got.Status != "active" || got.Size != int64(len(cloudtest.ImageContent)) || !recent(got.Created) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestRealServers(t *testing.T) {
	needRealCloud(t)
	opts := openstack.ServerOptions{
		FlavorID: cloudtest.NewFlavor(t, client, "kith-test"),
		ImageID:  cloudtest.NewImage(t, client, "kith-test"),
		Metadata: map[string]string{"role": "web"},
		UserData: []byte("#!/bin/sh\n"),
	}
	names := map[string]string{}
	for i := range severalPages {
		opts.Name = fmt.Sprint("kith-test-", i)
		created, err := client.CreateServer(t.Context(), opts)
		must(t, err)
		if created.Name != opts.Name || created.Password == "" {
			t.Errorf("created %+v", created)
		}
		names[created.ID] = opts.Name
	}

	listed := byID(t, client.Servers(t.Context()), func(s openstack.Server) string { return s.ID })
	for id, name := range names {
		single, err := client.Server(t.Context(), id)
		must(t, err)
		for _, got := range []openstack.Server{single, listed[id]} {
			if got.Name != name || got.Status != "BUILD" || got.FlavorID != opts.FlavorID || got.ImageID != opts.ImageID ||
				got.Metadata["role"] != "web" || !recent(got.Created) {
				t.Errorf("%s: got %+v", name, got)
			}
		}

		must(t, client.DeleteServer(t.Context(), id))
		_, err = client.Server(t.Context(), id)
		if again := client.DeleteServer(t.Context(), id); !errors.Is(err, openstack.ErrNotFound) || !errors.Is(again, openstack.ErrNotFound) {
			t.Errorf("after the deletion: got %v and %v, want ErrNotFound", err, again)
		}
	}

	opts.FlavorID = "absent"
	_, err := client.CreateServer(t.Context(), opts)
	expectBadRequest(t, err, "absent")
}

func TestRealVolumes(t *testing.T) {
	needRealCloud(t)
	var want []openstack.Volume
	for i := range severalPages {
		opts := openstack.VolumeOptions{Name: fmt.Sprint("kith-test-", i), Size: i + 1}
		created, err := client.CreateVolume(t.Context(), opts)
		must(t, err)
		if created.Name != opts.Name || created.Size != opts.Size || created.Status != "creating" || created.Type == "" || !recent(created.Created) {
			t.Errorf("created %+v", created)
		}
		want = append(want, created)
	}

	listed := byID(t, client.Volumes(t.Context()), func(v openstack.Volume) string { return v.ID })
	for _, volume := range want {
		if listed[volume.ID] != volume {
			t.Errorf("got %+v, want %+v", listed[volume.ID], volume)
		}

		must(t, client.DeleteVolume(t.Context(), volume.ID))
		if err := client.DeleteVolume(t.Context(), volume.ID); !errors.Is(err, openstack.ErrNotFound) {
			t.Errorf("delete twice: got %v, want ErrNotFound", err)
		}
	}

	_, err := client.CreateVolume(t.Context(), openstack.VolumeOptions{Size: 1, AvailabilityZone: "absent"})
	expectBadRequest(t, err, "absent")
}

// expectBadRequest checks that an error has the explanation and the request ID of the service.
func expectBadRequest(t *testing.T, err error, word string) {
	t.Helper()
	reply, ok := errors.AsType[*openstack.Error](err)
	if !ok || reply.Status != http.StatusBadRequest || !strings.Contains(reply.Message, word) || reply.RequestID == "" {
		t.Errorf("got %v, want the status 400 with %q and a request ID", err, word)
	}
}
