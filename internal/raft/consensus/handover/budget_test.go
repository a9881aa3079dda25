package handover

import (
	"testing"
	"time"
)

func TestBudget(t *testing.T) {
	var leader, next Budget
	for _, want := range moveDelays {
		if got := leader.delay(Links, 0); got != want {
			t.Errorf("the delay is %v, want %v", got, want)
		}
		leader.spend(Links, 0)
		next.Adopt(Links, leader.Debt(Links, 0), 0)
		leader, next = next, Budget{}
	}

	// Reports that take a second each way do not keep the debt alive.
	end := leader.Debt(Links, 0) + time.Second
	for now := time.Duration(0); now < end; now += time.Second {
		next.Adopt(Links, leader.Debt(Links, now), now+time.Second)
		leader, next = next, leader
	}
	if debt := leader.Debt(Links, end) + next.Debt(Links, end); debt != 0 {
		t.Errorf("a debt of %v is left", debt)
	}
}
