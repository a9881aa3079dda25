package migrate

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/wal"
	"github.com/kith-go/kith/internal/testutil/need"
)

var logsFile = flag.String("logs", "../../../testdata/0.2.0/logs.jsonl.gz", "the `file` with logs of release 0.2.0")

var (
	quiet      = slog.New(slog.DiscardHandler)
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// names are those of the keys and events in the recorded logs.
var names = []string{"a", "a/1", "a/2", "b", "b/1", "c", "d", "e"}

// step is an entry, and what the state machine of release 0.2.0 reported after it.
type step struct {
	Term           uint64
	Data           []byte
	Revision, Time uint64
	Size           int64
	Sum            uint32 // see sum
	Snapshot       []byte // of some steps
}

// recording is a log. The first entry has the index 2.
type recording []step

func (r recording) at(index uint64) step { return r[index-2] }

func (r recording) last() uint64 { return uint64(len(r)) + 1 }

// entries returns those from first to last.
func (r recording) entries(first, last uint64) (all []wal.Entry) {
	for i := first; i <= last; i++ {
		all = append(all, wal.Entry{Index: i, Term: r.at(i).Term, Data: r.at(i).Data})
	}
	return all
}

// recordings returns the logs that testdata/make-state-0.2.0 has written.
// They are read-only.
func recordings(t testing.TB) []recording {
	t.Helper()
	need.Baseline(t, *logsFile)
	all, err := readRecordings()
	if err != nil || len(all) == 0 {
		t.Fatalf("%s has %d logs: %v", *logsFile, len(all), err)
	}
	return all
}

var readRecordings = sync.OnceValues(func() (all []recording, err error) {
	file, err := os.ReadFile(*logsFile)
	if err != nil {
		return nil, err
	}
	content, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}

	for lines := json.NewDecoder(content); lines.More(); {
		var r recording
		if err := lines.Decode(&r); err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
})

// sum is the checksum of the keys and events that the recordings have.
func sum(m *state.Machine) uint32 {
	sum := crc32.NewIEEE()
	for item := range m.Range("", "") {
		fmt.Fprintln(sum, item.Key, string(item.Value), item.Revision, item.Created, item.Expires)
	}
	for _, name := range names {
		fmt.Fprintln(sum, m.Event(name))
	}
	return sum.Sum32()
}

// testRecord is the cluster of the recordings: three voters and a learner.
func testRecord() *record {
	r := &record{ClusterID: "0123456789abcdef0123456789abcdef"}
	for i, name := range []string{"alpha", "bravo", "charlie", "delta"} {
		m := member{RaftID: uint64(i + 1), Name: name, PID: uint32(i + 1), Voter: i < 3}
		if m.Voter {
			m.Directory = fmt.Sprintf("%032d", i+1)
		}
		r.Members = append(r.Members, m)
	}
	return r
}

// oldNode describes a state directory of release 0.2.0. The tests in tests/compat use directories
// that the release itself has written.
type oldNode struct {
	raftID   uint64
	snapshot uint64      // index, 0 for none
	entries  []wal.Entry // after the snapshot
	state    wal.State
}

// node returns a member that has a snapshot, and the log up to last.
func (r recording) node(raftID, snapshot, commit, last uint64) oldNode {
	return oldNode{
		raftID:   raftID,
		snapshot: snapshot,
		entries:  r.entries(max(snapshot, firstIndex)+1, last),
		state:    wal.State{Term: r.at(last).Term, Commit: commit},
	}
}

// write creates the directory.
func (n oldNode) write(t testing.TB, fs disk.FS, dir string, r recording) {
	t.Helper()
	must(t, fs.MkdirAll(filepath.Join(dir, snapshotDir)))
	must(t, disk.WriteFile(fs, filepath.Join(dir, memberFile), []byte("member\n")))

	cluster := testRecord()
	writeIdentity(t, fs, dir, identity{
		Directory: fmt.Sprintf("%032d", n.raftID),
		Name:      cluster.Members[n.raftID-1].Name,
		RaftID:    n.raftID,
		Record:    cluster,
	})

	base, baseTerm := uint64(firstIndex), uint64(firstTerm)
	if n.snapshot != 0 {
		base, baseTerm = n.snapshot, r.at(n.snapshot).Term
		writeSnapshot(t, fs, dir, base, r.at(base))
	}

	logPath := filepath.Join(dir, logDir)
	log, _, err := wal.Open(fs, logPath, wal.Options{SegmentBytes: 64 << 10, Foreground: true})
	must(t, err)
	must(t, log.Reset(base, baseTerm, wal.State{Term: baseTerm, Commit: base}))
	for batch := range slices.Chunk(n.entries, 10) {
		must(t, log.Append(nil, batch, false))
	}
	must(t, log.Append(&n.state, nil, true))
	must(t, log.Close())

	for path, content := range readTree(t, fs, logPath) {
		segment := []byte(content)
		binary.LittleEndian.PutUint32(segment[8:], oldFormat)
		binary.LittleEndian.PutUint32(segment[508:], crc32.Checksum(segment[:508], castagnoli))
		must(t, disk.WriteFile(fs, filepath.Join(logPath, path), segment))
	}
}

func writeIdentity(t testing.TB, fs disk.FS, dir string, id identity) {
	t.Helper()
	raw, err := json.Marshal(id)
	must(t, err)

	content := fmt.Appendf(nil, `{"format": 1, "sha256": "%x", "identity": %s}`, sha256.Sum256(raw), raw)
	must(t, disk.WriteFile(fs, filepath.Join(dir, identityFile), content))
}

func writeSnapshot(t testing.TB, fs disk.FS, dir string, index uint64, s step) {
	t.Helper()
	le := binary.LittleEndian
	file := le.AppendUint64(le.AppendUint64(le.AppendUint32([]byte("kithsnap"), oldFormat), index), s.Term)
	chain := crc32.Checksum(file, castagnoli)
	file = le.AppendUint32(file, chain)

	block := func(length int, data []byte) {
		prefix := le.AppendUint32(nil, uint32(length))
		chain = crc32.Update(chain, castagnoli, slices.Concat(prefix, data))
		file = slices.Concat(file, le.AppendUint32(prefix, chain), data)
	}
	block(len(s.Snapshot), s.Snapshot)
	block(0, le.AppendUint64(nil, uint64(len(s.Snapshot))))

	name := fmt.Sprintf("%016x-%016x.snap", index, s.Term)
	must(t, disk.WriteFile(fs, filepath.Join(dir, snapshotDir, name), file))
}

// tree is the content of files by their relative paths.
type tree map[string]string

// readTree reads the files in dir and in those of its directories that have a log or snapshots.
func readTree(t testing.TB, fs disk.FS, dir string) tree {
	t.Helper()
	names, err := fs.List(dir)
	must(t, err)

	files := make(tree)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if strings.HasPrefix(name, logDir) || strings.HasPrefix(name, snapshotDir) {
			for inner, content := range readTree(t, fs, path) {
				files[filepath.Join(name, inner)] = content
			}
			continue
		}

		f, err := fs.Open(path)
		must(t, err)
		content, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<30))
		must(t, err)
		must(t, f.Close())
		files[name] = string(content)
	}
	return files
}

// String lists the paths.
func (files tree) String() string { return strings.Join(slices.Sorted(maps.Keys(files)), " ") }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
