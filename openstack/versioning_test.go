package openstack_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2"

	"github.com/kith-go/kith/openstack"
)

// versioned is a container that keeps versions.
type versioned struct {
	name    string
	archive string // "" with X-Versions-Enabled
}

// newVersioned creates a container with one of the three headers that turn on versions.
func newVersioned(t *testing.T, header string) versioned {
	t.Helper()
	var v versioned
	value := "true"
	if header != "X-Versions-Enabled" {
		v.archive = newContainer(t)
		value = url.PathEscape(v.archive)
	}
	v.name = newContainer(t)
	must(t, client.CreateContainer(t.Context(), v.name, map[string]string{header: value}))

	t.Cleanup(func() {
		if v.archive != "" {
			must(t, client.CreateContainer(ctx, v.name, map[string]string{header: ""}))
			return
		}
		for _, entry := range v.list(t) {
			swift(t, http.MethodDelete, v.name, "/a?version-id="+entry.ID, nil)
		}
	})
	return v
}

type versionEntry struct {
	ID   string `json:"version_id"`
	Type string `json:"content_type"`
}

// list returns the versions in a container with X-Versions-Enabled, the oldest first.
func (v versioned) list(t *testing.T) []versionEntry {
	var entries []versionEntry
	swift(t, http.MethodGet, v.name, "?versions&format=json", &gophercloud.RequestOpts{JSONResponse: &entries})
	slices.Reverse(entries)
	return entries
}

// contents reads all versions of the object a, and returns the first letter of each.
func (v versioned) contents(t *testing.T) string {
	t.Helper()
	var all [][]byte
	if v.archive == "" {
		for _, entry := range v.list(t) {
			if !strings.Contains(entry.Type, "x-deleted") {
				resp := swift(t, http.MethodGet, v.name, "/a?version-id="+entry.ID, &gophercloud.RequestOpts{KeepResponseBody: true})
				content, err := io.ReadAll(resp.Body)
				must(t, errors.Join(err, resp.Body.Close()))
				all = append(all, content)
			}
		}
	} else {
		for _, container := range []string{v.archive, v.name} {
			for _, name := range objects(t, container) {
				content, err := read(t, client, container, name)
				must(t, err)
				all = append(all, content)
			}
		}
	}

	letters := ""
	for _, content := range all {
		if len(content) > 0 { // otherwise it marks a deletion
			letters += string(content[:1])
		}
		if len(content) > 1 && !bytes.Equal(content, version(string(content[:1]))) {
			t.Errorf("the version %c is damaged", content[0])
		}
	}
	return letters
}

// swift sends a request that the client has no method for.
func swift(t *testing.T, method, container, rest string, opts *gophercloud.RequestOpts) *http.Response {
	t.Helper()
	service, err := client.Service(ctx, "object-store")
	must(t, err)
	if opts == nil {
		opts = new(gophercloud.RequestOpts)
	}
	resp, err := service.Request(ctx, method, service.Endpoint+url.PathEscape(container)+rest, opts)
	must(t, err)
	return resp
}

var versionHeaders = []string{"X-Versions-Enabled", "X-History-Location", "X-Versions-Location"}

// TestRealVersions replaces and deletes large objects in each way, and reads all versions.
func TestRealVersions(t *testing.T) {
	needRealCloud(t)
	for _, header := range versionHeaders {
		t.Run(header, func(t *testing.T) {
			v, ctx := newVersioned(t, header), t.Context()
			source := newContainer(t)
			must(t, uploadLarge(ctx, client, source, "b", []byte("5")))

			must(t, uploadLarge(ctx, client, v.name, "a", version("1")))
			must(t, uploadLarge(ctx, client, v.name, "a", version("2")))
			must(t, uploadLarge(ctx, client, v.name, "a", []byte("3")))
			must(t, uploadLarge(ctx, client, v.name, "a", version("4")))
			must(t, client.CopyObject(ctx, source, "b", v.name, "a", nil))
			must(t, uploadLarge(ctx, client, v.name, "a", version("6")))
			must(t, client.DeleteObject(ctx, v.name, "a"))

			want := "123456"
			if header == "X-Versions-Location" {
				want = "12345"
			}
			if got := v.contents(t); got != want {
				t.Errorf("got the versions %s, want %s", got, want)
			}
		})
	}

	t.Run("suspended", func(t *testing.T) {
		v := newVersioned(t, "X-Versions-Enabled")
		must(t, uploadLarge(t.Context(), client, v.name, "a", version("1")))
		must(t, client.CreateContainer(t.Context(), v.name, map[string]string{"X-Versions-Enabled": "false"}))
		must(t, uploadLarge(t.Context(), client, v.name, "a", version("2")))

		if got := v.contents(t); got != "12" {
			t.Errorf("got the versions %s, want 12", got)
		}
	})
}

// TestRealResumeWithVersions checks that Resume continues an interrupted upload, and does not
// mistake an earlier version for one.
func TestRealResumeWithVersions(t *testing.T) {
	needRealCloud(t)
	for _, header := range versionHeaders {
		t.Run(header, func(t *testing.T) {
			v := newVersioned(t, header)
			opts := openstack.UploadOptions{SegmentSize: smallSegment, Resume: true}
			for _, letter := range []string{"1", "2", "3"} {
				_, err := client.Upload(t.Context(), v.name, "a", bytes.NewReader(version(letter)), opts)
				must(t, err)
			}

			interrupted := errors.New("interrupted")
			broken := io.MultiReader(bytes.NewReader(version("4")), errorReader{interrupted})
			if _, err := client.Upload(t.Context(), v.name, "a", broken, opts); !errors.Is(err, interrupted) {
				t.Fatalf("got %v, want the error of the reader", err)
			}
			_, err := client.Upload(t.Context(), v.name, "a", bytes.NewReader(version("4")), opts)
			must(t, err)

			if got := v.contents(t); got != "1234" {
				t.Errorf("got the versions %s, want 1234", got)
			}
			if got := objects(t, v.name+"_segments"); len(got) != 4*3 {
				t.Errorf("segments: got %q, want three of each version", got)
			}
		})
	}
}

// TestRealDeleteOfVersion checks that a lost reply does not make one deletion destroy two versions.
func TestRealDeleteOfVersion(t *testing.T) {
	needRealCloud(t)
	v := newVersioned(t, "X-Versions-Location")
	for _, letter := range []string{"1", "2", "3"} {
		must(t, uploadLarge(t.Context(), client, v.name, "a", []byte(letter)))
	}

	isDelete := func(r *http.Request) bool { return r.Method == http.MethodDelete }
	c := behindGateway(t, isDelete, loseReply(http.StatusGatewayTimeout, "", false))
	if err := c.DeleteObject(t.Context(), v.name, "a"); err == nil {
		t.Error("no error although the outcome is unknown")
	}
	if got := v.contents(t); got != "12" {
		t.Errorf("got the versions %s, want 12", got)
	}
}
