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
	"time"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/raft/backups"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/transport"
)

// DefaultKeep is used if Backups.Keep is 0.
const DefaultKeep = 7

// ErrNoBackup is returned by [Backups.Fetch] if there is no such backup.
var ErrNoBackup = errors.New("cluster: no such backup")

// Backups are copies of a cluster's state in a container of the object storage. Client, Container and Cluster are
// required.
//
// Backups contain all values and are not encrypted: restrict access to the container.
type Backups struct {
	Client    *openstack.Client
	Container string // created if necessary
	Cluster   string // the name of the cluster; the names of its backups begin with it

	// Keep is how many of the latest backups are kept, however old they are. 0 means [DefaultKeep],
	// and a negative number means none. Further backups are kept for MaxAge.
	Keep   int
	MaxAge time.Duration
}

// Backup is a backup in the container.
type Backup struct {
	Name string    `json:"name"` // the name of the object
	Size int64     `json:"size"` // in bytes
	Time time.Time `json:"time"` // when the backup began
}

// Source is a *kith.Node, or a *client.Client of an agent.
type Source interface {
	Backup(ctx context.Context, w io.Writer) error
}

// Take makes a backup, and then deletes the backups that neither Keep nor MaxAge protects. It blocks
// until that is done or ctx ends. It needs space for a temporary file. The cloud compares checksums,
// so an incomplete upload does not become a backup and leaves nothing behind.
//
// If only the deletion fails, Take returns the backup with an error.
func (b Backups) Take(ctx context.Context, source Source) (Backup, error) {
	taken, err := b.series().Take(ctx, time.Now(), func(w io.Writer) error { return source.Backup(ctx, w) })
	if err != nil {
		err = fmt.Errorf("cluster: %w", err)
	}
	return Backup(taken), err
}

func (b Backups) series() backups.Series {
	return backups.Series{
		Store:  container{b.Client, b.Container},
		Prefix: b.Cluster + "/",
		Keep:   cmp.Or(b.Keep, DefaultKeep),
		MaxAge: b.MaxAge,
	}
}

// Handler returns a function that takes a backup and replies with a [Backup] as JSON. Package cron
// can call it, on one node of the cluster at each scheduled time:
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
	stored, err := b.series().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("cluster: list backups: %w", err)
	}

	var all []Backup
	for _, each := range stored {
		all = append(all, Backup(each))
	}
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
		return Backup{}, fmt.Errorf("%w in container %s: %s", ErrNoBackup, b.Container, cmp.Or(name, b.Cluster+"/…"))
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
