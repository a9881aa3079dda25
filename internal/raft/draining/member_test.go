package draining

import (
	"slices"
	"strings"
	"testing"
)

// A group is written as its members in order: F is fit, and d drains.
func parse(group string) (fit []bool) {
	for _, member := range group {
		fit = append(fit, member == 'F')
	}
	return fit
}

func TestTurns(t *testing.T) {
	for _, c := range []struct {
		group   string
		leaders int
		want    string // for each member: n moves now, l later, - stays
	}{
		{"d", 1, "-"},
		{"ddd", 1, "---"},
		{"dF", 1, "n-"},
		{"Fd", 1, "--"},
		{"ddF", 1, "ln-"},
		{"ddF", 2, "n--"},
		{"ddFF", 2, "nn--"},
		{"FddF", 3, "-n--"},
		{"dF", 2, "n-"},
		{"dF", 5, "n-"},
		{"FdF", 3, "---"},
		{"dFdF", 2, "l-n-"},
	} {
		var got strings.Builder
		for position, fit := range parse(c.group) {
			turn := never
			if !fit {
				turn = turnOf(parse(c.group), position, c.leaders)
			}
			got.WriteByte("-ln"[turn])
		}
		if got.String() != c.want {
			t.Errorf("%s with %d leaders: the turns are %s, want %s", c.group, c.leaders, &got, c.want)
		}
	}
}

// Whichever member moves first, every group comes to rest with as many fit leaders as it can have,
// and with a fit primary.
func TestEveryGroupComesToRest(t *testing.T) {
	var explore func(fit []bool, leaders, moves int)
	explore = func(fit []bool, leaders, moves int) {
		if moves > 2*len(fit) {
			t.Fatalf("%v with %d leaders still moves", fit, leaders)
		}

		rests := true
		for position := range fit {
			if !fit[position] && turnOf(fit, position, leaders) == now {
				rests = false
				explore(append(slices.Delete(slices.Clone(fit), position, position+1), false), leaders, moves+1)
			}
		}
		if all := countFit(fit); rests && (countFit(fit[:leaders]) != min(all, leaders) || all > 0 && !fit[0]) {
			t.Errorf("%v with %d leaders rests", fit, leaders)
		}
	}

	const size = 5
	for bits := range 1 << size {
		fit := make([]bool, size)
		for i := range fit {
			fit[i] = bits>>i&1 == 1
		}
		for leaders := 1; leaders <= size; leaders++ {
			explore(fit, leaders, 0)
		}
	}
}
