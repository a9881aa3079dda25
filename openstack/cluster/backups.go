package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/transport"
)

// DefaultKeep is used if Backups.Keep is 0.
const DefaultKeep = 7

// backupTime is the end of a backup's name: when it began.
const backupTime = "20060102T150405.000000Z"

// ErrNoBackup is returned by [Backups.Fetch] if there is no such backup.
var ErrNoBackup = errors.New("cluster: no such backup")

// Backups are copies of a cluster's state in a container of the object storage. Client, Container and Cluster are
// required.
//
// Backups contain all values and are not encrypted: nobody else should have access to the container.
type Backups struct {
	Client    *openstack.Client
	Container string // is created if necessary
	Cluster   string // the name of the cluster, with which the names of its backups begin

	// Keep is the number of backups that stay however old they are. 0 means [DefaultKeep], and a negative number none.
	// Older ones stay for MaxAge.
	Keep   int
	MaxAge time.Duration
}

// Backup is a backup in the container.
type Backup struct {
	Name string    `json:"name"` // of the object
	Size int64     `json:"size"` // in bytes
	Time time.Time `json:"time"` // when it began
}

// Source is a *kith.Node, or an httpapi.Client of an agent.
type Source interface {
	Backup(ctx context.Context, w io.Writer) error
}

// Take makes a backup, and then deletes those that are neither among the latest nor young enough. It blocks until that
// is done or ctx ends. It needs space for a temporary file. The cloud compares checksums; what did not arrive
// completely is no backup and leaves nothing behind.
//
// If only the deletion fails, Take returns the backup with an error.
func (b Backups) Take(ctx context.Context, source Source) (Backup, error) {
	now := time.Now().UTC().Truncate(time.Microsecond)
	taken := Backup{Name: b.prefix() + now.Format(backupTime), Time: now}
	if err := b.Client.CreateContainer(ctx, b.Container, nil); err != nil {
		return Backup{}, fmt.Errorf("cluster: back up: %w", err)
	}
	object, err := b.upload(ctx, taken.Name, source)
	if err != nil {
		return Backup{}, fmt.Errorf("cluster: back up: %w", err)
	}
	taken.Size = object.Size
	if err := b.deleteOld(ctx, now); err != nil {
		return taken, fmt.Errorf("cluster: delete old backups: %w", err)
	}
	return taken, nil
}

// upload stores a backup as an object. It makes a file first: a node needs memory until the backup is written, and
// agents do not wait for slow readers.
func (b Backups) upload(ctx context.Context, name string, source Source) (openstack.Object, error) {
	f, err := os.CreateTemp("", "kith-backup-")
	if err != nil {
		return openstack.Object{}, err
	}
	os.Remove(f.Name())       // at once, so that a killed process leaves no copy of the state
	defer os.Remove(f.Name()) // for Windows, which does not remove open files
	defer f.Close()
	if err := source.Backup(ctx, f); err != nil {
		return openstack.Object{}, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return openstack.Object{}, err
	}
	return b.Client.Upload(ctx, b.Container, name, f, openstack.UploadOptions{ContentType: "application/octet-stream"})
}

func (b Backups) prefix() string { return b.Cluster + "/" }

func (b Backups) deleteOld(ctx context.Context, now time.Time) error {
	all, err := b.List(ctx)
	if err != nil {
		return err
	}
	for _, old := range all[min(len(all), max(0, cmp.Or(b.Keep, DefaultKeep))):] {
		if !old.Time.Before(now) || now.Sub(old.Time) < b.MaxAge { // another clock may be ahead of that of the new one
			continue
		}
		if err := b.Client.DeleteObject(ctx, b.Container, old.Name); err != nil && !errors.Is(err, openstack.ErrNotFound) {
			return err
		}
	}
	return nil
}

// Handler returns a function that takes a backup and replies with a [Backup] as JSON. Package cron can call it, once
// per cluster at each time:
//
//	err := node.Handle("backup", backups.Handler(node))
//	…
//	schedule, err := cron.Add(ctx, node, "0 3 * * *", "backup", nil)
func (b Backups) Handler(source Source) transport.Handler {
	return func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		taken, err := b.Take(ctx, source)
		if err != nil {
			return transport.Message{}, err
		}
		body, err := json.Marshal(taken)
		return transport.Message{Body: body}, err
	}
}

// List returns the backups of the cluster, the latest first. Other objects in the container are ignored.
func (b Backups) List(ctx context.Context) ([]Backup, error) {
	var all []Backup
	for object, err := range b.Client.Objects(ctx, b.Container, b.prefix()) {
		if err != nil {
			return nil, fmt.Errorf("cluster: list backups: %w", err)
		}
		began, err := time.Parse(backupTime, strings.TrimPrefix(object.Name, b.prefix()))
		if err == nil {
			all = append(all, Backup{Name: object.Name, Size: object.Size, Time: began})
		}
	}
	slices.SortFunc(all, func(a, b Backup) int { return b.Time.Compare(a.Time) })
	return all, nil
}

// Fetch copies a backup to the file at path, for kith restore. The name "" means the latest backup. The file is
// replaced when all of the backup has arrived and its checksum is right; it is readable by its owner only.
func (b Backups) Fetch(ctx context.Context, name, path string) (Backup, error) {
	all, err := b.List(ctx)
	if err != nil {
		return Backup{}, err
	}
	i := slices.IndexFunc(all, func(b Backup) bool { return name == "" || b.Name == name })
	if i < 0 {
		return Backup{}, fmt.Errorf("%w in container %s: %s", ErrNoBackup, b.Container, cmp.Or(name, b.prefix()+"…"))
	}
	err = safefile.ReplaceWith(path, 0o600, func(f *os.File) error {
		r, err := b.Client.OpenObject(ctx, b.Container, all[i].Name)
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.Copy(f, r)
		return err
	})
	if err != nil {
		return Backup{}, fmt.Errorf("cluster: fetch backup %s: %w", all[i].Name, err)
	}
	return all[i], nil
}
