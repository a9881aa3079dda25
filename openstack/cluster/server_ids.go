package cluster

import (
	"encoding/json"
	"os"

	"github.com/kith-go/kith/internal/base/safefile"
)

// serverIDs maps the names of peers to the IDs of their servers.
//
// Follow keeps them in a file of its own. In the peers file they would become part of the list that
// the nodes agree on, which must not depend on the release that wrote the file.
type serverIDs map[string]string

func idsPath(peersPath string) string { return peersPath + ".ids" }

// loadIDs returns the IDs from the file beside a peers file. If they cannot be read it returns none,
// which is safe: peers without an ID are removed only if the list of servers is certainly complete.
func loadIDs(peersPath string) serverIDs {
	var ids serverIDs
	data, err := os.ReadFile(idsPath(peersPath))
	if err != nil || json.Unmarshal(data, &ids) != nil {
		return nil
	}
	return ids
}

func (ids serverIDs) save(peersPath string) error {
	data, err := json.MarshalIndent(ids, "", "  ")
	if err != nil {
		return err
	}
	return safefile.Replace(idsPath(peersPath), append(data, '\n'), 0o644)
}
