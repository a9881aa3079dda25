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

func TestShortReport(t *testing.T) {
	if _, err := DecodeReport(Report{}.Encode()[1:]); err == nil {
		t.Error("a short report was accepted")
	}
}
