package power

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/process"
)

const (
	imageSize = 512 << 20
	loopMajor = 7

	// ext4 and xfs share this request and its argument; see ioctl_xfs_goingdown(2).
	shutdownRequest = 0x8004587d
	withoutFlush    = 2
)

// disk is a file system in an image, which is mounted at dir.
type disk struct {
	t          *testing.T
	dir, image string
}

// newDisk creates and mounts a file system, which lasts until the end of the test.
func newDisk(t *testing.T, fileSystem, dir string) *disk {
	d := &disk{t: t, dir: dir, image: dir + ".img"}
	must(t, os.Mkdir(dir, 0o700))
	t.Cleanup(func() {
		unix.Unmount(dir, 0) // if it stays mounted, Remove fails
		must(t, errors.Join(os.Remove(dir), os.Remove(d.image)))
	})

	must(t, os.WriteFile(d.image, nil, 0o600))
	must(t, os.Truncate(d.image, imageSize))
	process.Run(t, exec.Command("mkfs."+fileSystem, "-q", d.image))
	d.mount()
	return d
}

func (d *disk) path(name string) string { return filepath.Join(d.dir, name) }

// mount uses a loop device that the kernel releases with the mount.
func (d *disk) mount() { process.Run(d.t, exec.Command("mount", "-o", "loop", d.image, d.dir)) }

func (d *disk) unmount() { must(d.t, unix.Unmount(d.dir, 0)) }

// commitJournal syncs an unrelated file, as another program can at any time. That makes new names
// and deletions durable, but not the content of other files.
func (d *disk) commitJournal() {
	f, err := os.CreateTemp(d.dir, "unrelated")
	must(d.t, err)
	must(d.t, errors.Join(f.Sync(), f.Close()))
}

// shutDown stops the file system, and flushes neither its data nor its journal.
//
// The request stops whichever file system the descriptor is on, including this machine's root. So
// the check and the request must use the same descriptor.
func (d *disk) shutDown() {
	root, err := os.Open(d.dir)
	must(d.t, err)
	defer root.Close()

	if err := checkOwnImage(root, d.image); err != nil {
		d.t.Fatalf("refusing to shut down %s: %v", d.dir, err)
	}
	must(d.t, unix.IoctlSetPointerInt(int(root.Fd()), shutdownRequest, withoutFlush))
}

var (
	errHoldsImage = errors.New("it is on the file system that holds the image")
	errNotLoop    = errors.New("it is not on a loop device")
	errNotRoot    = errors.New("it is not the root of a mount")
	errOtherPath  = errors.New("its loop device has another image")
	errOtherFile  = errors.New("its loop device has another image with the same path")
)

// checkOwnImage returns an error unless dir is the root of a file system on a loop device that is
// backed by image. It changes nothing.
func checkOwnImage(dir *os.File, image string) error {
	var mount, file unix.Statx_t
	err := errors.Join(
		unix.Statx(int(dir.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_INO, &mount),
		unix.Statx(unix.AT_FDCWD, image, 0, unix.STATX_INO, &file),
	)
	holder := unix.Mkdev(file.Dev_major, file.Dev_minor)

	switch {
	case err != nil:
		return err
	case unix.Mkdev(mount.Dev_major, mount.Dev_minor) == holder:
		return errHoldsImage
	case mount.Dev_major != loopMajor:
		return errNotLoop
	case mount.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0:
		return errNotRoot
	}

	path, info, err := backingFile(mount.Dev_minor)
	switch {
	case err != nil:
		return err
	case path != image:
		return fmt.Errorf("%w: %s", errOtherPath, path)
	case info.Device != holder || info.Inode != file.Ino:
		return errOtherFile
	}
	return nil
}

// backingFile returns the path and the identity of a loop device's image.
func backingFile(minor uint32) (string, *unix.LoopInfo64, error) {
	sys, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", loopMajor, minor))
	if err != nil {
		return "", nil, err
	}
	path, err := os.ReadFile(filepath.Join(sys, "loop/backing_file"))
	if err != nil {
		return "", nil, err
	}

	device, err := os.Open(filepath.Join("/dev", filepath.Base(sys)))
	if err != nil {
		return "", nil, err
	}
	defer device.Close()

	info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	return strings.TrimSuffix(string(path), "\n"), info, err
}

// TestOnlyOwnImage must never call shutDown: with a faulty check, that would stop the wrong file system.
func TestOnlyOwnImage(t *testing.T) {
	needDisks(t)
	isolate(t, func(work string) {
		open := func(path string) *os.File {
			f, err := os.Open(path)
			must(t, err)
			t.Cleanup(func() { f.Close() })
			return f
		}
		own := newDisk(t, "ext4", filepath.Join(work, "own"))
		other := newDisk(t, "xfs", filepath.Join(work, "other"))

		own.unmount()
		beneath := open(own.dir)
		own.mount()

		memory := filepath.Join(work, "memory")
		must(t, os.Mkdir(memory, 0o700))
		must(t, unix.Mount("tmpfs", memory, "tmpfs", 0, ""))

		link := filepath.Join(work, "link")
		must(t, os.Symlink(other.dir, link))

		covered := newDisk(t, "ext4", filepath.Join(work, "covered"))
		must(t, unix.Mount(own.image, covered.image, "", unix.MS_BIND, ""))
		defer unix.Unmount(covered.image, 0)

		for _, tt := range []struct {
			name  string
			dir   *os.File
			image string
			want  error
		}{
			{"ext4", open(own.dir), own.image, nil},
			{"xfs", open(other.dir), other.image, nil},
			{"opened while not mounted", beneath, own.image, errHoldsImage},
			{"another kind of device", open(memory), own.image, errNotLoop},
			{"subdirectory", open(own.path("lost+found")), own.image, errNotRoot},
			{"another disk", open(other.dir), own.image, errOtherPath},
			{"link to another disk", open(link), own.image, errOtherPath},
			{"another file at the image's path", open(covered.dir), covered.image, errOtherFile},
			{"missing image", open(own.dir), own.image + ".missing", os.ErrNotExist},
		} {
			if err := checkOwnImage(tt.dir, tt.image); !errors.Is(err, tt.want) {
				t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
			}
		}
	})
}
