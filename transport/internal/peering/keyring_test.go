package peering

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
)

// A node may be admitted between the check of its key and the note of the rejection.
func TestNoWarningForKeyAdmittedDuringItsRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newKeyring(clusterkey.New(), nil)
		key := []byte(r.publicKeys(nodeUser + "new")[0])
		if user := r.user(key); user != "" {
			t.Fatalf("the key belongs to %s", user)
		}

		r.add(nodeUser + "new")
		r.user([]byte("the key in another handshake"))
		r.reject(key, "10.0.0.7:1234")

		time.Sleep(warnAfter)
		if from, found := r.takeStranger(); found {
			t.Errorf("the node at %s is reported as a stranger", from)
		}
	})
}
