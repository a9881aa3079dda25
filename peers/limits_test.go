package peers

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
)

const onePeer = `{"pid": 1, "name": "alpha", "ip_address": "10.0.0.1", "port": 6000}`

func TestLimits(t *testing.T) {
	withPeers := func(n int) *Peers {
		list := &Peers{Info: map[string]any{}}
		for i := range n {
			list.Peers = append(list.Peers, &Peer{PID: uint32(i + 1), Name: fmt.Sprint("n", i), Domain: fmt.Sprint("n", i), Port: 6000})
		}
		return list
	}
	withInfo := func(keys int, value any) *Peers {
		list := withPeers(1)
		for i := range keys {
			list.Info[fmt.Sprint("k", i)] = value
		}
		return list
	}
	nested := func(depth int) (value any) {
		for range depth {
			value = []any{value}
		}
		return value
	}

	for name, tt := range map[string]struct {
		list *Peers
		want string
	}{
		"most peers":     {withPeers(MaxPeers), ""},
		"too many peers": {withPeers(MaxPeers + 1), "1,024 peers"},
		"most keys":      {withInfo(maxInfoKeys, 1), ""},
		"too many keys":  {withInfo(maxInfoKeys+1, 1), "1,024 keys"},
		"deepest":        {withInfo(1, nested(maxDepth-2)), ""},
		"too deep":       {withInfo(1, nested(maxDepth-1)), "the limit is 32"},
		"too large":      {withInfo(1, strings.Repeat("x", MaxFileSize)), "4 MiB"},
		"no JSON":        {withInfo(1, math.NaN()), "cannot be written"},
	} {
		if err := tt.list.Validate(); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %.200v, want %q", name, err, tt.want)
		}
	}
}

// A valid list can be read again after it was written.
func TestMeasure(t *testing.T) {
	list, err := decodePeers([]byte(`{"info": {"a": [], "b": [{}, [1, 2]], "c\"{[": ",:\\"}, "replicas": [`+onePeer+`]}`), "")
	if err != nil {
		t.Fatal(err)
	}
	compact, _ := marshal(list)
	file, _ := list.encodeFile()
	if size, depth := measure(compact); size != len(file) || depth != 4 {
		t.Errorf("got %d bytes and depth %d for these %d:\n%s", size, depth, len(file), file)
	}
}

func TestBareArray(t *testing.T) {
	path := inDir(t, "["+onePeer+"]")
	list, err := LoadFrom(path)
	if err != nil || list.Validate() != nil || len(list.Peers) != 1 {
		t.Fatalf("got %v, %v", list, err)
	}
	if text, _ := list.MarshalJSON(); text[0] != '{' {
		t.Errorf("other nodes get %s", text)
	}

	for _, begins := range "[{" {
		if err := list.Clone().Dump(path); err != nil {
			t.Fatal(err)
		}
		if text, _ := os.ReadFile(path); rune(text[0]) != begins {
			t.Errorf("with the metadata %v, the file is %s", list.Info, text)
		}
		list.Info = map[string]any{"cluster": "shop"}
	}

	if empty, err := decodePeers([]byte("[]"), ""); err != nil || !strings.Contains(empty.Validate().Error(), "the list is empty") {
		t.Errorf("an empty array: %v, %v", err, empty.Validate())
	}
}
