package openstack_test

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2"

	"github.com/kith-go/kith/openstack"
)

// The tests in this file are about objects that other programs have stored.

// put stores a small object.
func put(t *testing.T, container, name, content string, header map[string]string) {
	t.Helper()
	_, err := client.Upload(t.Context(), container, name, strings.NewReader(content), openstack.UploadOptions{Header: header})
	must(t, err)
}

// putDynamic stores a dynamic large object with the content "abc".
func putDynamic(t *testing.T, container, name, prefix string) map[string]string {
	t.Helper()
	must(t, client.CreateContainer(t.Context(), container+"_segments", nil))
	for _, letter := range []string{"a", "b", "c"} {
		put(t, container+"_segments", prefix+letter, letter, nil)
	}

	header := map[string]string{"X-Object-Manifest": (&url.URL{Path: container + "_segments/" + prefix}).EscapedPath()}
	put(t, container, name, "", header)
	return header
}

// TestRealSwiftCommand reads and deletes an object of "swift upload -S".
func TestRealSwiftCommand(t *testing.T) {
	needRealCloud(t)
	container := newContainer(t)
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, version("1"), 0o600))

	upload := exec.CommandContext(t.Context(), "swift", "upload", "-S", "1000", "--object-name", "100% ü", container, file)
	if output, err := upload.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	expect(t, container, "100% ü", version("1"))

	must(t, client.DeleteObject(t.Context(), container, "100% ü"))
	if got := append(objects(t, container), objects(t, container+"_segments")...); len(got) > 0 {
		t.Errorf("left behind: %q", got)
	}
}

func TestRealDynamicObjects(t *testing.T) {
	needRealCloud(t)
	const name = "my a+b"
	tests := map[string]struct {
		change   func(container string) error
		content  []byte // nil if the object is gone
		segments int
	}{
		"delete": {func(c string) error { return client.DeleteObject(ctx, c, name) }, nil, 0},
		"small":  {func(c string) error { return uploadLarge(ctx, client, c, name, []byte("x")) }, []byte("x"), 0},
		"large":  {func(c string) error { return uploadLarge(ctx, client, c, name, version("1")) }, version("1"), 3},
		"copy":   {func(c string) error { return client.CopyObject(ctx, c, name, c, name, nil) }, []byte("abc"), 0},
	}
	for testName, test := range tests {
		t.Run(testName, func(t *testing.T) {
			for _, prefix := range []string{name + "/1700000000.0/3/1/", name + "/"} {
				container := newContainer(t)
				putDynamic(t, container, name, prefix)
				expect(t, container, name, []byte("abc"))

				must(t, test.change(container))
				if test.content != nil {
					expect(t, container, name, test.content)
				} else if _, err := client.Object(ctx, container, name); !errors.Is(err, openstack.ErrNotFound) {
					t.Errorf("got %v, want ErrNotFound", err)
				}
				if got := objects(t, container+"_segments"); len(got) != test.segments {
					t.Errorf("segments: got %q, want %d", got, test.segments)
				}
			}
		})
	}
}

// TestRealSharedSegments checks that segments stay which may belong to another object.
func TestRealSharedSegments(t *testing.T) {
	needRealCloud(t)
	container := newContainer(t)
	must(t, uploadLarge(ctx, client, container, "a/b", version("1")))
	owned := objects(t, container+"_segments")

	// A link to the object, and a dynamic object whose prefix covers its segments.
	link := map[string]string{"X-Symlink-Target": url.PathEscape(container) + "/a/b"}
	swift(t, http.MethodPut, container, "/a", &gophercloud.RequestOpts{MoreHeaders: link})
	must(t, client.DeleteObject(ctx, container, "a"))
	putDynamic(t, container, "a", "a/")
	must(t, client.DeleteObject(ctx, container, "a"))

	expect(t, container, "a/b", version("1"))
	if got := objects(t, container+"_segments"); !slices.Equal(got, owned) {
		t.Errorf("segments: got %q, want %q", got, owned)
	}

	// A manifest that is stored again, and a second one for the same segments.
	manifest := putDynamic(t, container, "c", "c/1/")
	put(t, container, "c", "", manifest)
	put(t, container, "d", "", manifest)
	must(t, client.DeleteObject(ctx, container, "d"))
	expect(t, container, "c", []byte("abc"))
}

// TestDownloadWithForeignMD5 checks that X-Object-Meta-Md5 causes no false checksum error.
func TestDownloadWithForeignMD5(t *testing.T) {
	container := newContainer(t)
	content := version("1")
	digest := md5.Sum(content)
	want := hex.EncodeToString(digest[:])

	for _, value := range []string{base64.StdEncoding.EncodeToString(digest[:]), strings.ToUpper(want), "none"} {
		header := map[string]string{"X-Object-Meta-Md5": value}
		put(t, container, "small", string(content), header)
		expect(t, container, "small", content)
		if o, err := client.Object(ctx, container, "small"); err != nil || o.MD5 != want {
			t.Errorf("%s: got %q, %v; want %s", value, o.MD5, err, want)
		}

		c := behindGateway(t, isManifest, func(w http.ResponseWriter, r *http.Request, cloud http.Handler) {
			r.Header.Set("X-Object-Meta-Md5", value)
			cloud.ServeHTTP(w, r)
		})
		must(t, uploadLarge(ctx, c, container, "large", content))
		expect(t, container, "large", content)
		if o, err := client.Object(ctx, container, "large"); err != nil || (o.MD5 == want) == (value == "none") {
			t.Errorf("%s, in segments: got %q, %v", value, o.MD5, err)
		}
	}

	// For example the MD5 of the file before it was compressed.
	put(t, container, "small", "other", map[string]string{"X-Object-Meta-Md5": want})
	expect(t, container, "small", []byte("other"))
}
