package consensus

import (
	"testing"
	"time"
)

func TestMoveBudget(t *testing.T) {
	var leader, next moveBudget
	for _, want := range moveDelays {
		if got := leader.delay(0); got != want {
			t.Errorf("the delay is %v, want %v", got, want)
		}
		leader.spend(0)
		next.adopt(leader.debt(0), 0)
		leader, next = next, moveBudget{}
	}

	// Reports that take a second each way do not keep the debt alive.
	end := leader.debt(0) + time.Second
	for now := time.Duration(0); now < end; now += time.Second {
		next.adopt(leader.debt(now), now+time.Second)
		leader, next = next, leader
	}
	if debt := leader.debt(end) + next.debt(end); debt != 0 {
		t.Errorf("a debt of %v is left", debt)
	}
}
