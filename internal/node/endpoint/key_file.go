package endpoint

import (
	"os"
	"slices"

	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/peers"
)

// KeyFile returns the file that the node takes its cluster key from when it starts. The file need
// not exist. It returns "" if the key is part of the configuration, or if there is no place for one.
func (e *Endpoint) KeyFile() string {
	if e.cfg.Key != "" {
		return e.cfg.keyFile
	}
	return keyFile(e.PeersPath)
}

// keyFile returns the file that has the key if none is configured, "" if there is none.
func keyFile(peersPath string) string {
	if file := os.Getenv("KITH_KEY_FILE"); file != "" {
		return file
	}
	if peersPath == "" {
		return ""
	}
	return keyBeside(peersPath)
}

// HasKeyBeside reports whether the directory of a peers file, which need not exist, has a key file.
func HasKeyBeside(peersPath string) bool { return secret.IsKeyFile(keyBeside(peersPath)) }

// SearchKey takes the cluster key from beside the first of the files that has one, if the node needs
// a key for this list and has none otherwise. A node that can run without a key must not take that
// of another service.
func (c *Config) SearchKey(list *peers.Peers, peersPath string, files []string) error {
	if c.Insecure || slices.ContainsFunc(list.Peers, (*peers.Peer).IsLoopback) {
		return nil
	}
	if key, err := findKey(c.Key, peersPath); err != nil || !key.IsZero() {
		return err
	}

	_, err := c.loadKey(files)
	return err
}
