package openstack_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

var realCloud = flag.Bool("real", false, "test with the cloud that the OS_* variables name, instead of one in memory")

var (
	ctx    = context.Background()
	client *openstack.Client // of the examples and of the tests that need no cloud of their own
)

// TestMain logs in to a cloud in memory, which the OS_* variables name, or to a real one.
func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if !*realCloud {
		cloud := cloudtest.New()
		server := httptest.NewServer(cloud)
		defer server.Close()
		cloud.URL = server.URL
		os.Unsetenv("OS_CLOUD")
		for name, value := range cloud.Environment() {
			os.Setenv(name, value)
		}
	}
	var err error
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if client, err = openstack.Login(starting, openstack.Options{}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer client.Close()
	return m.Run()
}

// needRealCloud skips a test of behaviour that the cloud in memory does not have.
func needRealCloud(t *testing.T) {
	t.Helper()
	if !*realCloud {
		t.Skip(`needs servers; "make test-openstack" runs it`)
	}
}

// newContainer creates a container, and deletes it with everything in it when the test ends.
func newContainer(t *testing.T) string {
	t.Helper()
	name := fmt.Sprintf("kith test %d", time.Now().UnixNano())
	must(t, client.CreateContainer(t.Context(), name, nil))
	t.Cleanup(func() {
		for _, container := range []string{name, name + "_segments"} {
			for o, err := range client.Objects(ctx, container, "") {
				if err == nil {
					err = client.DeleteObject(ctx, container, o.Name)
				}
				if err != nil && !errors.Is(err, openstack.ErrNotFound) {
					t.Error(err)
				}
			}
			if err := client.DeleteContainer(ctx, container); err != nil && !errors.Is(err, openstack.ErrNotFound) {
				t.Error(err)
			}
		}
	})
	return name
}

// objects returns the names of the objects in a container.
func objects(t *testing.T, container string) []string {
	t.Helper()
	names := []string{}
	for o, err := range client.Objects(t.Context(), container, "") {
		if errors.Is(err, openstack.ErrNotFound) {
			break
		}
		must(t, err)
		names = append(names, o.Name)
	}
	return names
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
