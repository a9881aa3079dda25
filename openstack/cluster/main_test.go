package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

var realCloud = flag.Bool("real", false, "test with the cloud that the OS_* variables name, instead of one in memory")

func TestMain(m *testing.M) {
	flag.Parse()
	leak.Main(m)
}

// container returns a client of an object storage, and the name of a container that is deleted at the end.
func container(t *testing.T) (*openstack.Client, string) {
	if !*realCloud {
		return login(t, cloudtest.New()), "backups"
	}
	client, err := openstack.Login(t.Context(), openstack.Options{Logger: logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("kith test %d", time.Now().UnixNano())
	t.Cleanup(func() {
		defer client.Close()
		for _, object := range objects(t, client, name) {
			if err := client.DeleteObject(context.Background(), name, object); err != nil {
				t.Error(err)
			}
		}
		if err := client.DeleteContainer(context.Background(), name); err != nil {
			t.Error(err)
		}
	})
	return client, name
}

// objects returns the names of the objects in a container.
func objects(t *testing.T, client *openstack.Client, container string) []string {
	t.Helper()
	var names []string
	for object, err := range client.Objects(context.Background(), container, "") {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, object.Name)
	}
	return names
}

// login returns a client for a cloud in memory.
func login(t testing.TB, cloud *cloudtest.Cloud) *openstack.Client {
	t.Helper()
	return loginThrough(t, cloud, cloud)
}

func loginThrough(t testing.TB, cloud *cloudtest.Cloud, transport http.RoundTripper) *openstack.Client {
	t.Helper()
	client, err := openstack.Login(t.Context(), openstack.Options{
		AuthURL: cloud.URL + "/identity", Username: cloudtest.Username, Password: cloudtest.Password, ProjectName: cloudtest.Project,
		Transport: transport, Logger: logger(t),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func logger(t testing.TB) *slog.Logger { return slog.New(slog.NewTextHandler(t.Output(), nil)) }

// realClient returns a client for the cloud of the OS_* variables, or skips the test.
func realClient(t *testing.T) *openstack.Client {
	t.Helper()
	if !*realCloud {
		t.Skip(`needs servers; "make test-openstack" runs it`)
	}

	client, err := openstack.Login(t.Context(), openstack.Options{Logger: logger(t)})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
