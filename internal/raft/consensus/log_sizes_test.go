package consensus

import "testing"

func TestLogSizes(t *testing.T) {
	s := newLogSizes(9)
	for _, size := range []int64{500, 100, 200, 300} { // 10 to 13
		s.add(size)
	}
	s.discard(10)
	s.discard(5)

	for _, test := range []struct {
		last uint64
		room int64
		want uint64
	}{
		{13, 0, 13}, {13, 299, 13}, {13, 300, 12}, {13, 599, 11}, {13, 600, 10}, {13, 1 << 30, 10},
		{12, 200, 11}, {10, 1 << 30, 10}, {7, 1 << 30, 7},
	} {
		if got := s.indexBefore(test.last, test.room); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}
