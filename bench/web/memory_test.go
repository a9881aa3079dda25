package main

import "testing"

func TestFitLine(t *testing.T) {
	// The points are 1 above, 2 below and 1 above the line.
	if slope, intercept := fitLine([]float64{1, 2, 3}, []float64{111, 118, 131}); slope != 10 || intercept != 100 {
		t.Errorf("got the slope %v and the intercept %v, want 10 and 100", slope, intercept)
	}
}
