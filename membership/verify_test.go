package membership

import (
	"bytes"
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestVerifyWithoutSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		peer := f.start(listOf(1), "peer-0", "a")[0]
		f.awaitAgreement()
		m, _ := peer.Member("a")

		for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL} {
			peer.lacks.Store(uintptr(errno))
			if err := peer.Verify(t.Context(), m); !errors.Is(err, errno) {
				t.Errorf("Verify returns %v, want %v", err, errno)
			}

			time.Sleep(checkTimeout + time.Millisecond)
			if _, known := peer.Member(m.Name); !known {
				t.Fatalf("after %q a member that runs was declared failed", errno)
			}
		}
	})
}

// TestVerify also shows that memberlist accepts the packet of deadPacket. Each step takes less time
// than a suspicion of memberlist's own would.
func TestVerify(t *testing.T) {
	for name, key := range map[string][]byte{"plain": nil, "encrypted": bytes.Repeat([]byte{7}, 32)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t)
				f.key = key
				nodes := f.start(listOf(1), "peer-0", "a", "b", "c")
				f.awaitAgreement()

				peer, suspect := nodes[0], nodes[1]
				m, _ := peer.Member("a")
				survives := func(m Member) bool {
					t.Helper()
					if err := peer.Verify(t.Context(), m); err != nil {
						t.Fatal(err)
					}
					time.Sleep(checkTimeout + 5*time.Millisecond)
					_, known := peer.Member(m.Name)
					return known
				}

				if !survives(m) {
					t.Error("a member that answers was declared failed")
				}

				for range 2 {
					suspect.cut.Store(true)
					if err := peer.Verify(canceled(), m); !errors.Is(err, context.Canceled) {
						t.Errorf("with a context that has ended: %v", err)
					}
					if survives(m) {
						t.Error("a member that is cut off is still alive")
					}
					suspect.cut.Store(false)
					f.awaitAgreement()
				}

				suspect.kill()
				if !survives(Member{Name: "a", Addr: m.Addr, Incarnation: m.Incarnation - 1}) {
					t.Error("a hint about an earlier start was applied")
				}
				if survives(m) {
					t.Error("a dead member is still alive")
				}
				f.awaitAgreement()

				// The name is free, and the report does not outlast its next holder's refutation.
				f.start(listOf(1), "a")
				time.Sleep(30 * time.Second)
				f.checkAgreement()

				peer.kill()
				if err := peer.Verify(t.Context(), m); !errors.Is(err, ErrClosed) {
					t.Errorf("after Close: %v", err)
				}
			})
		})
	}
}

func TestWrongCrashReportShowsNowhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		nodes := f.start(listOf(2), "peer-0", "peer-1", "observer")
		time.Sleep(5 * time.Second)

		for _, accused := range nodes[1:] {
			nodes[0].Crashed(accused.id.Name, accused.id.Incarnation)
			for range 300 {
				time.Sleep(10 * time.Millisecond)
				f.checkAgreement()
			}
		}
	})
}

func TestLateNewsOfFormerIncarnationIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		peer := f.start(listOf(2), "peer-0", "peer-1")[0]
		time.Sleep(newcomerTime / 2)
		former, err := peer.stateOf(t.Context(), "peer-1")
		if err != nil {
			t.Fatal(err)
		}
		former.Meta, former.Incarnation = []byte(`{"i":"1","l":true}`), 7

		near, far := net.Pipe()
		peer.HandleStream(far)
		if _, err := peer.exchange(t.Context(), near, former); err != nil {
			t.Fatal(err)
		}
		f.checkAgreement()
	})
}
