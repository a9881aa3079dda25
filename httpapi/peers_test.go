package httpapi

import (
	"errors"
	"testing"

	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/base/textfile/savedforms"
	"github.com/kith-go/kith/peers"
)

func TestDecodePeer(t *testing.T) {
	for _, form := range savedforms.All("{\"name\": \"alpha\",\n\"aws_instance\": {\"a\": \"1\", \"A\": \"2\"}}\n") {
		var p peers.Peer
		if err := decodePeer(form.Data, &p); err != nil || p.Name != "alpha" || len(p.AWSInstance) != 2 {
			t.Errorf("%s: got %+v, %v", form.Name, p, err)
		}
	}

	if err := decodePeer([]byte(`{"port": 1, "Port": 2}`), new(peers.Peer)); !errors.Is(err, textfile.ErrRepeated) {
		t.Errorf("with a repeated field: got %v", err)
	}
}
