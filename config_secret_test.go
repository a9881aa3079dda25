package kith_test

import (
	"strings"
	"testing"

	"github.com/kith-go/kith"
)

func TestStartRefusesKeyInOtherField(t *testing.T) {
	key := kith.NewKey()
	for field, cfg := range map[string]kith.Config{
		"Name":      {Name: key},
		"Cluster":   {Cluster: key},
		"Dir":       {Dir: key},
		"PeersPath": {PeersPath: key},
		"Join":      {Join: key},
		"Tags":      {Tags: map[string]string{"key": key}},
	} {
		cfg.ForgetAfter = 1 // invalid, so that no node starts in any case
		_, err := kith.Start(t.Context(), cfg)
		if err == nil || !strings.Contains(err.Error(), field+" contains a cluster key") || strings.Contains(err.Error(), key) {
			t.Errorf("%s: got %v", field, err)
		}
	}
}
