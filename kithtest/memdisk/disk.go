package memdisk

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/late"
)

// ErrGone is the error of a mount and its files after a Kill or Crash.
var ErrGone = errors.New("memdisk: the process of this mount was killed")

// Kind is the kind of an operation.
type Kind int

// The kinds of operations.
const (
	Mkdir    Kind = iota // create a directory
	Create               // create a file
	Open                 // open an existing file
	Rename               // rename a file
	Remove               // remove a file
	List                 // list a directory
	SyncDir              // fsync a directory
	Lock                 // lock a file
	Read                 // read from a file
	Write                // write to a file
	Truncate             // change the size of a file
	Sync                 // fsync a file
)

// Changes reports whether an operation of this kind changes the disk. Tests need not crash before other operations.
func (k Kind) Changes() bool {
	return k != Open && k != List && k != Lock && k != Read
}

// Op is an operation.
type Op struct {
	// N counts the operations of the device, from 1.
	N int
	// Kind is what the operation does.
	Kind Kind
	// Path is the file or directory.
	Path string
}

// Disk is a device. It is safe for concurrent use.
type Disk struct {
	runQueue late.RunQueue

	mu     sync.Mutex // guards the fields below; not held while the hook runs
	life   int        // number of kills and crashes; older mounts are dead
	ops    int
	hook   func(Op) error
	hung   chan struct{} // nil unless it hangs; closed to let operations continue
	full   bool
	faults map[Kind]fault
	dirs   map[string]*directory // by clean path
	locks  map[string]*lock      // by clean path
}

type fault struct {
	left int
	err  error
}

// New returns an empty device.
func New() *Disk {
	return &Disk{faults: map[Kind]fault{}, dirs: map[string]*directory{}, locks: map[string]*lock{}}
}

// Mount returns the file system for a process that lives until the next Kill or Crash. All mounts
// share the locks. Package kithtest calls it for each node; applications do not need it.
func (d *Disk) Mount() disk.FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &mount{d, d.life}
}

// Kill kills the processes that have mounted the device. What they wrote stays, synced or not.
func (d *Disk) Kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.killLocked()
}

func (d *Disk) killLocked() {
	d.life++
	clear(d.locks)
	d.releaseHungLocked()
	d.runQueue.Release()
}

// Crash is a loss of power; see the package's documentation. rng decides which unsynced changes
// survive.
func (d *Disk) Crash(rng *rand.Rand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.killLocked()
	seen := map[*inode]bool{}
	for _, path := range slices.Sorted(maps.Keys(d.dirs)) {
		dir := d.dirs[path]
		dir.crash(rng)
		for _, name := range slices.Sorted(maps.Keys(dir.now)) {
			if node := dir.now[name]; !seen[node] {
				seen[node] = true
				node.crash(rng)
			}
		}
	}
}

// Clone returns a copy of the device, including unsynced changes, without its mounts, hook and faults.
func (d *Disk) Clone() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := New()
	copies := map[*inode]*inode{}
	for path, dir := range d.dirs {
		c.dirs[path] = dir.clone(copies)
	}
	return c
}

// OnOp sets a function that is called before every operation, possibly from several goroutines at
// once. If it returns an error, the operation fails with it. Nil removes the function.
func (d *Disk) OnOp(hook func(Op) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hook = hook
}

// Fail makes the next n operations of a kind fail with err, such as syscall.ENOSPC.
func (d *Disk) Fail(kind Kind, n int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults[kind] = fault{n, err}
}

// do runs an operation. effect runs with d.mu held, and must return fault if that is not nil.
func (d *Disk) do(life int, kind Kind, path string, effect func(fault error) error) error {
	d.mu.Lock()
	if d.life != life {
		d.mu.Unlock()
		return ErrGone
	}
	d.ops++
	op, hook := Op{d.ops, kind, path}, d.hook
	d.mu.Unlock()
	if hook != nil {
		if err := hook(op); err != nil {
			return err
		}
	}
	if err := d.admit(life, kind); err != nil {
		return err
	}
	if kind == Sync || kind == SyncDir {
		defer d.awaitProcessor(life) // after the effect, and without the mutex
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.life != life {
		return ErrGone // killed by the hook
	}
	f := d.faults[kind]
	if f.left == 0 {
		return effect(nil)
	}
	f.left--
	d.faults[kind] = f
	return effect(f.err)
}

// directory holds the current names and the durable ones.
type directory struct {
	now, durable map[string]*inode
	pending      []naming // from durable to now
}

// naming is a change to a directory: a removal, a creation or a renaming.
type naming struct {
	gone, name string // removed and added; "" for none
	node       *inode // of name
}

func (n naming) apply(names map[string]*inode) {
	if n.gone != "" {
		delete(names, n.gone)
	}
	if n.name != "" {
		names[n.name] = n.node
	}
}

func newDirectory() *directory {
	return &directory{now: map[string]*inode{}, durable: map[string]*inode{}}
}

func (dir *directory) change(n naming) {
	n.apply(dir.now)
	dir.pending = append(dir.pending, n)
}

func (dir *directory) sync() {
	dir.durable, dir.pending = maps.Clone(dir.now), nil
}

func (dir *directory) crash(rng *rand.Rand) {
	for _, n := range dir.pending[:rng.IntN(len(dir.pending)+1)] {
		n.apply(dir.durable)
	}
	dir.now, dir.pending = maps.Clone(dir.durable), nil
}

// clone copies the directory and its inodes; copies maps each inode to its copy.
func (dir *directory) clone(copies map[*inode]*inode) *directory {
	copyOf := func(node *inode) *inode {
		if node == nil {
			return nil
		}
		if copies[node] == nil {
			copies[node] = node.clone()
		}
		return copies[node]
	}
	c := newDirectory()
	for name, node := range dir.now {
		c.now[name] = copyOf(node)
	}
	for name, node := range dir.durable {
		c.durable[name] = copyOf(node)
	}
	for _, n := range dir.pending {
		c.pending = append(c.pending, naming{n.gone, n.name, copyOf(n.node)})
	}
	return c
}

// find returns the directory of path, and the name in it.
func (d *Disk) find(path string) (*directory, string, bool) {
	path = filepath.Clean(path)
	dir, ok := d.dirs[filepath.Dir(path)]
	return dir, filepath.Base(path), ok
}

// renameDir renames a directory, and returns false if there is none. Like the creation of directories, this
// is durable at once.
func (d *Disk) renameDir(from, to string) bool {
	if d.dirs[from] == nil {
		return false
	}
	for path, dir := range maps.Clone(d.dirs) {
		if rest, ok := strings.CutPrefix(path, from); ok && (rest == "" || rest[0] == filepath.Separator) {
			delete(d.dirs, path)
			d.dirs[to+rest] = dir
		}
	}
	return true
}

func (d *Disk) hasEntries(dir string) bool {
	for path := range d.dirs {
		if path != dir && filepath.Dir(path) == dir {
			return true
		}
	}
	return len(d.dirs[dir].now) > 0
}
