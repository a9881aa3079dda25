package safefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	posixACL = "system.posix_acl_access"

	// aclPrefix begins the names of all kinds of ACL, including NFS ACLs.
	aclPrefix = "system."

	// maxAttribute is the kernel's limit for one value, and for the list of names.
	maxAttribute = 64 << 10
)

// contentAttributes are the attributes that depend on a file's content. The kernel drops or
// recomputes them at a write.
var contentAttributes = []string{"security.capability", "security.ima", "security.evm"}

// keepAttributes gives f the extended attributes and the ACL of the file at old, limited by perm.
func keepAttributes(f *os.File, old string, perm fs.FileMode) error {
	names, err := attributeNames(old)
	if err != nil {
		return fmt.Errorf("cannot list its extended attributes: %w", err)
	}

	// A new file inherits the default ACL of its directory, which may admit more users.
	fd := int(f.Fd())
	if _, err := unix.Fgetxattr(fd, posixACL, nil); err == nil {
		if err := unix.Fremovexattr(fd, posixACL); err != nil {
			return fmt.Errorf("cannot remove the ACL that it inherits from its directory: %w", err)
		}
	}

	for _, name := range names {
		if err := copyAttribute(fd, old, name, perm); err != nil {
			return fmt.Errorf("cannot keep its attribute %s: %w", name, err)
		}
	}
	return nil
}

// attributeNames returns the attributes of path that its replacement needs. ACLs come last, because
// they can take away the permission to set the others.
func attributeNames(path string) ([]string, error) {
	list := make([]byte, maxAttribute)
	n, err := unix.Llistxattr(path, list)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var names, acls []string
	for name := range strings.SplitSeq(string(list[:n]), "\x00") {
		switch {
		case name == "" || slices.Contains(contentAttributes, name):
		case strings.HasPrefix(name, aclPrefix):
			acls = append(acls, name)
		default:
			names = append(names, name)
		}
	}
	return append(names, acls...), nil
}

func copyAttribute(fd int, old, name string, perm fs.FileMode) error {
	value := make([]byte, maxAttribute)
	n, err := unix.Lgetxattr(old, name, value)
	if errors.Is(err, unix.ENODATA) {
		return nil // removed meanwhile
	}
	if err != nil {
		return err
	}

	value = value[:n]
	if name == posixACL {
		limitACL(value, perm)
	}

	// A security label is usually right already, and the process may not be allowed to set it.
	present := make([]byte, len(value)+1)
	if n, err := unix.Fgetxattr(fd, name, present); err == nil && bytes.Equal(present[:n], value) {
		return nil
	}
	return unix.Fsetxattr(fd, name, value, 0)
}

// limitACL changes a POSIX ACL in place as chmod would. The format is that of
// linux/posix_acl_xattr.h: a header, then entries of tag, permissions and ID.
func limitACL(acl []byte, perm fs.FileMode) {
	const (
		headerSize, entrySize       = 4, 8
		tagOwner, tagMask, tagOther = 0x01, 0x10, 0x20
	)
	bits := map[uint16]fs.FileMode{tagOwner: perm >> 6, tagMask: perm >> 3, tagOther: perm}

	for at := headerSize; at+entrySize <= len(acl); at += entrySize {
		if mode, ok := bits[binary.LittleEndian.Uint16(acl[at:])]; ok {
			binary.LittleEndian.PutUint16(acl[at+2:], uint16(mode&0o7))
		}
	}
}
