package session

import "testing"

// Each request gets the first answer with its own nonce.
func TestRenewalsAreConfirmed(t *testing.T) {
	q := newPendingRenewals()
	a, forA := q.add()
	b, forB := q.add()

	q.confirm([]Renewal{{9 | grantFlag, b}, {1, b}, {1, b + 1}})
	if len(forA) != 0 || len(forB) != 1 || <-forB != 9|grantFlag {
		t.Error("the answers have reached the wrong requests")
	}

	q.remove(a)
	if q.confirm([]Renewal{{1, a}}); len(forA) != 0 || len(q.answers) != 0 {
		t.Error("a request that was given up is still pending")
	}
	if second := newPendingRenewals(); second.nonce-q.nonce < 1<<20 || q.nonce-second.nonce < 1<<20 {
		t.Errorf("the nonces of two processes begin at %d and at %d", q.nonce, second.nonce)
	}
}
