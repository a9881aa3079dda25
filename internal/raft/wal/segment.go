package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
)

// segment is a file that holds a part of the log.
type segment struct {
	generation uint32 // its number in the sequence of segments
	path       string
	sectors    int
	last       uint64    // no entry in it with a higher index is part of the log
	file       disk.File // nil while it is not open
}

func (s *segment) bytes() int64 { return int64(s.sectors) * sectorSize }

// write writes b, which may be empty, at an offset of the open file. With sync, it then makes all
// writes durable.
func (s *segment) write(b []byte, offset int64, sync bool) error {
	if len(b) > 0 {
		if _, err := s.file.WriteAt(b, offset); err != nil {
			return err
		}
	}
	if !sync {
		return nil
	}
	return s.file.Sync()
}

// close closes the file, if it is open.
func (s *segment) close() error {
	if s.file == nil {
		return nil
	}
	f := s.file
	s.file = nil
	return f.Close()
}

// Files are named by generation. Other files in the directory are ignored.
const (
	segmentSuffix = ".wal"
	spareSuffix   = ".spare" // was a segment and may become one again
	tempSuffix    = ".tmp"   // is about to become one
)

func fileName(generation uint32, suffix string) string {
	return fmt.Sprintf("%08x%s", generation, suffix)
}

// parseName parses the name of a file; ok is false for other files.
func parseName(name string) (generation uint32, suffix string, ok bool) {
	base, suffix, _ := strings.Cut(name, ".")
	n, err := strconv.ParseUint(base, 16, 32)
	generation = uint32(n)
	return generation, "." + suffix, err == nil && fileName(generation, "."+suffix) == name
}

// The first sector of a file is its header, the same in all versions of the format:
//
//	magic, 8 bytes | version, 4 | generation, 4 | number of sectors, 4 | zeros | checksum, 4
const (
	magic   = "kith-wal"
	version = 2

	headerSum   = sectorSize - 4 // offset of the checksum
	maxSectors  = 1 << 24        // 8 GiB
	maxBatch    = 1 << 30
	fillBytes   = 1 << 20  // zeros synced at once
	fillWrite   = 16 << 10 // zeros written at once
	minSegment  = 8 << 10
	normalBytes = 16 << 20
)

func encodeHeader(generation uint32, sectors int) []byte {
	h := make([]byte, 0, sectorSize)
	h = append(h, magic...)
	h = binary.LittleEndian.AppendUint32(h, version)
	h = binary.LittleEndian.AppendUint32(h, generation)
	h = binary.LittleEndian.AppendUint32(h, uint32(sectors))
	h = h[:sectorSize]
	binary.LittleEndian.PutUint32(h[headerSum:], sumHeader(h))
	return h
}

func sumHeader(h []byte) uint32 {
	return crc32.Checksum(h[:headerSum], crc32.MakeTable(crc32.Castagnoli))
}

// readHeader returns how many sectors the segment in f has. An incomplete header is damage: it was
// synced before the file got its name.
func readHeader(f disk.File, path string, version, generation uint32) (sectors int, err error) {
	h := make([]byte, sectorSize)
	if err := readFull(f, h); err != nil {
		return 0, fmt.Errorf("wal: %w", err)
	}
	damage := func(what string) error { return &DamageError{File: path, What: what} }
	if binary.LittleEndian.Uint32(h[headerSum:]) != sumHeader(h) || string(h[:8]) != magic {
		return 0, damage("the header is invalid")
	}
	if v := binary.LittleEndian.Uint32(h[8:]); v != version {
		return 0, fmt.Errorf("wal: %s: %w: version %d, this release reads %d", path, ErrVersion, v, version)
	}
	if g := binary.LittleEndian.Uint32(h[12:]); g != generation {
		return 0, damage(fmt.Sprintf("it is segment %d under the name of segment %d", g, generation))
	}
	size, err := f.Size()
	if err != nil {
		return 0, fmt.Errorf("wal: %w", err)
	}
	sectors = int(binary.LittleEndian.Uint32(h[16:]))
	if sectors < 0 || sectors > maxSectors {
		return 0, damage(fmt.Sprintf("the header claims %d sectors", sectors))
	}
	if size < int64(sectors)*sectorSize {
		return 0, &DamageError{File: path, Offset: size, What: fmt.Sprintf("the file ends here, instead of at %d", int64(sectors)*sectorSize)}
	}
	return sectors, nil
}

// readFull fills p from the file's beginning, with zeros where the file is shorter.
func readFull(f disk.File, p []byte) error {
	n, err := f.ReadAt(p, 0)
	clear(p[n:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// segmentDir makes segments. It has no state, so that it can work in the background.
type segmentDir struct {
	fs      disk.FS
	name    string
	version uint32   // of the segments that are read
	handle  disk.Dir // kept open
}

func (d segmentDir) path(generation uint32, suffix string) string {
	return filepath.Join(d.name, fileName(generation, suffix))
}

// open opens a segment's file, unless it is open.
func (d segmentDir) open(seg *segment) error {
	if seg.file != nil {
		return nil
	}
	f, err := d.fs.Open(seg.path)
	if err == nil {
		seg.file = f
	}
	return err
}

// rename gives a segment's file the name with the given suffix. The new name is not durable yet. An
// open file stays open, and is reopened under its new name if a file descriptor is available. On
// Windows, the file is closed.
func (d segmentDir) rename(seg *segment, suffix string) error {
	if runtime.GOOS == "windows" { // Windows cannot rename open files
		seg.close()
	}
	to := d.path(seg.generation, suffix)
	if err := d.fs.Rename(seg.path, to); err != nil {
		return err
	}
	seg.path = to
	if seg.file != nil {
		if f, err := d.fs.Open(to); err == nil {
			seg.close()
			seg.file = f
		}
	}
	return nil
}

// make prepares a segment from an open spare segment, or from a new file if spare is nil. The file
// stays open under the same conditions as in rename. It gets its name only when its content is
// durable. After an error, the spare segment is removed, and the log is unchanged.
func (d segmentDir) make(generation uint32, spare *segment, sectors int) (*segment, error) {
	seg := &segment{generation: generation, path: d.path(generation, tempSuffix), sectors: sectors}
	if spare != nil {
		seg.path, seg.file = spare.path, spare.file
	}
	err := d.prepare(seg)
	if err == nil {
		err = d.rename(seg, segmentSuffix)
	}
	if err != nil {
		seg.close()
		d.fs.Remove(seg.path) // best effort: Open removes what is left
		return nil, err
	}
	if err := d.handle.Sync(); err != nil {
		seg.close() // the next attempt replaces the file
		return nil, err
	}
	return seg, nil
}

func (d segmentDir) prepare(seg *segment) error {
	if seg.file == nil {
		if err := d.fs.Remove(seg.path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		f, err := d.fs.Create(seg.path)
		if err != nil {
			return err
		}
		seg.file = f
	}
	size, err := seg.file.Size()
	if err == nil && size > seg.bytes() { // it was made for a large batch
		err = seg.file.Truncate(seg.bytes())
	}
	if err == nil {
		err = fill(seg.file, size, seg.bytes())
	}
	if err == nil {
		_, err = seg.file.WriteAt(encodeHeader(seg.generation, seg.sectors), 0)
	}
	if err != nil {
		return err
	}
	return seg.file.Sync()
}

// fill writes zeros from one offset to another. It syncs them in small parts, so that syncs of the
// log do not wait long. Its writes are even smaller, because Linux caches a file in units as large
// as the writes that created them, and walks the whole unit for each later write and sync.
func fill(f disk.File, from, to int64) error {
	zeros := make([]byte, max(0, min(fillWrite, to-from)))
	for synced := from; from < to; {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-from)], from)
		if err != nil {
			return err
		}

		if from += int64(n); from == to || from-synced >= fillBytes {
			if err := f.Sync(); err != nil {
				return err
			}
			synced = from
		}
	}
	return nil
}
