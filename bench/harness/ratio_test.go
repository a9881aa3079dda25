package harness

import "testing"

func TestIntervalRank(t *testing.T) {
	for n, want := range map[int]int{0: 0, 1: 0, 4: 0, 5: 1, 7: 1, 8: 2, 11: 3, 21: 7, 100: 42} {
		if got := intervalRank(n); got != want {
			t.Errorf("%d values: got rank %d, want %d", n, got, want)
		}
	}
}

func TestPairedRatio(t *testing.T) {
	for _, test := range []struct {
		name string
		a, b []float64
		want string
	}{
		{"a machine whose speed varies", []float64{11, 22, 44, 33, 55}, []float64{10, 20, 40, 30, 50}, "1.10 (1.10 to 1.10)"},
		{"outliers", []float64{1, 20, 21, 22, 23, 24, 25, 99}, []float64{10, 10, 10, 10, 10, 10, 10, 10}, "2.25 (2.00 to 2.50)"},
		{"few rounds", []float64{1, 2, 9}, []float64{1, 1, 1}, "2.0"},
		{"no pairs", []float64{1, 2, 9}, []float64{4}, "0.5"},
		{"zeros", []float64{0}, []float64{0}, "1.0"},
	} {
		if got := pairedRatio(test.a, test.b).String(); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}
