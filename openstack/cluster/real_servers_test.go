package cluster_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/servers"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/networks"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/cluster"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
	"github.com/kith-go/kith/peers"
)

// TestRealCellDown: a real Nova omits charlie from its list, because charlie's cell is down and the
// first page is full. charlie stays a peer until it is deleted.
func TestRealCellDown(t *testing.T) {
	client := realClient(t)
	dir := os.Getenv("KITH_NOVA_DIR")
	if dir == "" {
		t.Skip(`needs servers; "make test-openstack" runs it`)
	}
	ids := createServers(t, client, dir, map[string]string{
		"alpha": "cell0", "bravo": "cell0", "charlie": "cell1", "delta": "cell0", "echo": "cell0", "foxtrot": "cell0",
	})
	shop := cluster.Servers{Client: client, Cluster: "shop", Logger: logger(t)}
	path := filepath.Join(t.TempDir(), "peers.json")
	const all = "alpha bravo charlie delta echo foxtrot"
	expectFollow(t, shop, path, all)

	cell := filepath.Join(dir, "cell1.db")
	run(t, "sqlite3", cell, "ALTER TABLE instances RENAME TO unavailable")
	for server, err := range client.Servers(t.Context()) {
		if err != nil || server.ID == ids["charlie"] {
			t.Errorf("while its cell is down, Nova lists %+v, %v", server, err)
		}
	}
	expectFollow(t, shop, path, all)
	if _, err := shop.Peers(t.Context()); !errors.Is(err, cluster.ErrIncomplete) || !strings.Contains(err.Error(), ids["charlie"]) {
		t.Errorf("without an earlier list the error is %v", err)
	}

	run(t, "sqlite3", cell, "ALTER TABLE unavailable RENAME TO instances")
	must(t, client.DeleteServer(t.Context(), ids["charlie"]))
	stop, err := shop.Follow(t.Context(), path)
	must(t, err)
	defer stop()

	// The first attempt may time out on a busy machine.
	const rest = "alpha bravo delta echo foxtrot"
	for giveUp := time.Now().Add(2 * time.Minute); time.Now().Before(giveUp); time.Sleep(100 * time.Millisecond) {
		if list, err := peers.LoadFrom(path); err == nil && peerNames(list) == rest {
			break
		}
	}
	expectFile(t, path, rest)
}

// createServers creates servers of the cluster shop in their cells, each with a port, and returns
// their IDs by name.
func createServers(t *testing.T, client *openstack.Client, novaDir string, cells map[string]string) map[string]string {
	ctx := context.Background()
	nova, err := client.Service(ctx, "compute")
	must(t, err)
	neutron, err := client.Service(ctx, "network")
	must(t, err)
	network, err := networks.Create(ctx, neutron, networks.CreateOpts{Name: "servers"}).Extract()
	must(t, err)

	opts := openstack.ServerOptions{
		FlavorID: cloudtest.NewFlavor(t, client, "kith-test"),
		ImageID:  cloudtest.NewImage(t, client, "kith-test"),
		Metadata: map[string]string{"kith-cluster": "shop"},
	}
	ids := map[string]string{}
	schedule := []string{"testdata/schedule.py", filepath.Join(novaDir, "nova.conf")}
	for name, cell := range cells {
		opts.Name = name
		created, err := client.CreateServer(ctx, opts)
		must(t, err)
		t.Cleanup(func() {
			if err := client.DeleteServer(ctx, created.ID); err != nil && !errors.Is(err, openstack.ErrNotFound) {
				t.Error(err)
			}
		})

		server, err := servers.Get(ctx, nova, created.ID).Extract()
		must(t, err)
		must(t, ports.Create(ctx, neutron, ports.CreateOpts{
			NetworkID:   network.ID,
			ProjectID:   server.TenantID,
			DeviceID:    server.ID,
			DeviceOwner: "compute:nova",
		}).Err)

		ids[name] = server.ID
		schedule = append(schedule, server.ID+","+cell+","+fixedIP(len(ids)))
	}

	run(t, "/usr/bin/python3", schedule...)
	return ids
}

func run(t *testing.T, program string, args ...string) {
	t.Helper()
	if output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", program, err, output)
	}
}
