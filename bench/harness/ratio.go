package harness

import (
	"fmt"
	"math"
	"slices"
)

// confidence is the least probability with which an interval contains the true median.
const confidence = 0.9

// ratio is the median of the ratios of all rounds, and its confidence interval. low and high are 0
// if there were too few rounds for one.
type ratio struct{ median, low, high float64 }

// pairedRatio divides a by b, round by round. If their rounds are not pairs, it divides the medians.
func pairedRatio(a, b []float64) ratio {
	if len(a) != len(b) {
		a, b = []float64{Median(a)}, []float64{Median(b)}
	}

	ratios := make([]float64, len(a))
	for i := range a {
		if ratios[i] = 1; a[i] != b[i] { // both can be 0
			ratios[i] = a[i] / b[i]
		}
	}
	slices.Sort(ratios)

	r := ratio{median: Median(ratios)}
	if k := intervalRank(len(ratios)); k > 0 {
		r.low, r.high = ratios[k-1], ratios[len(ratios)-k]
	}
	return r
}

// intervalRank returns the highest k for which the k-th lowest and the k-th highest of n values are
// a confidence interval of the median, 0 if there is none. That assumes no distribution: each value
// is below the median with a probability of one half.
func intervalRank(n int) (k int) {
	exactly := math.Pow(0.5, float64(n)) // the probability that exactly k values are below
	for atMost := exactly; 1-2*atMost >= confidence; atMost += exactly {
		k++
		exactly *= float64(n-k+1) / float64(k)
	}
	return k
}

// String returns text such as "2.50 (2.31 to 2.74)" or, without an interval, "2.5".
func (r ratio) String() string {
	if r.high == 0 {
		return fmt.Sprintf("%.1f", r.median)
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", r.median, r.low, r.high)
}
