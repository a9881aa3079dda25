package links

import "testing"

func FuzzDecodeReport(f *testing.F) {
	f.Add(Report{Committed: 1, Configuration: 2, Stranded: 3, Reach: 4, Linked: true}.Encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := DecodeReport(body)
		if err != nil {
			return
		}
		if again, err := DecodeReport(append(r.Encode(), "a later field"...)); err != nil || again != r {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
	})
}

func TestReportOfEarlierRelease(t *testing.T) {
	want := Report{Committed: 1, Blocked: true}
	body := append([]byte{7: 1, 23: 0}, 1)
	if got, err := DecodeReport(body); got != want || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := DecodeReport(body[1:]); err == nil {
		t.Error("a shorter report was accepted")
	}
}
