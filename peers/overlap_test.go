package peers

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// atHosts returns a list from words such as "alpha@1": a name, and the last number of its address.
func atHosts(words string) *Peers {
	list := new(Peers)
	for i, word := range strings.Fields(words) {
		name, host, _ := strings.Cut(word, "@")
		list.Peers = append(list.Peers, &Peer{PID: uint32(i + 1), Name: name, IPAddr: "10.0.0." + host, Port: 6000})
	}
	return list
}

func TestCheckOverlap(t *testing.T) {
	members := atHosts("a@1 b@2 c@3")
	for words, foreign := range map[string]bool{
		"a@1 b@2 c@3 d@4": false,
		"a@1":             false,
		"a@1 d@4 e@5":     false,
		"x@1 y@2 z@3":     false,
		"a@7 b@8 c@9":     false,
		"a@7 y@2 z@9":     false,
		"x@7 y@8 z@9":     true,
		"a@7 y@8 z@9":     true,
		"x@1 y@8 z@9":     true,
	} {
		if err := atHosts(words).CheckOverlap(members); errors.Is(err, ErrForeign) != foreign {
			t.Errorf("%s: %v", words, err)
		}
	}

	if err := members.CheckOverlap(nil); err != nil {
		t.Errorf("without members: %v", err)
	}
}

// The list of another cluster is refused, does not reach the copy, and does not prevent its correction.
func TestSyncerRefusesForeignList(t *testing.T) {
	members := atHosts("a@1 b@2 c@3")
	for _, shared := range []string{"", "a@1"} {
		path := filepath.Join(t.TempDir(), "peers.json")
		s, origin := syncing(t, 1, func(cfg *SyncerConfig) { cfg.Path = path })
		origin.set(0, encoded(t, members))
		must(t, s.Once(t.Context()))
		good, words := read(t, path), shared
		for i := range 7 {
			words += fmt.Sprintf(" other%d@%d", i, 10+i)
		}

		origin.set(0, encoded(t, atHosts(words)))
		err := s.Once(t.Context())
		if shared == "" && (!errors.Is(err, ErrForeign) || read(t, path) != good) {
			t.Errorf("a list without a member: %v; the copy is\n%s", err, read(t, path))
		}

		// A list that shares a member is accepted. Its correction is much shorter, and has all members.
		s.SetMembers(func(*Peers) *Peers { return members })
		origin.set(0, encoded(t, members))
		must(t, s.Once(t.Context()))
		if read(t, path) != good {
			t.Errorf("after the correction the copy is\n%s", read(t, path))
		}
	}
}
