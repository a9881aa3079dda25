package journal

import (
	"slices"
	"testing"
)

func TestRecordingIsBounded(t *testing.T) {
	stop, stopOther := Record(), Record()

	var ran []int
	for i, bytes := range []int{100, maxRecorded / 2, maxRecorded / 3, maxRecorded / 4} {
		recordingOf("a").keep(keptRehearsal{bytes: bytes, run: func(bool) Report { ran = append(ran, i); return Report{} }})
	}
	if Check("b", true); len(ran) > 0 {
		t.Error("the check of another cluster has run the rehearsals")
	}
	if Check("a", true); !slices.Equal(ran, []int{0, 2, 3}) {
		t.Errorf("the rehearsals %v have run; want all but the largest", ran)
	}

	recordingOf("a").note(Report{Kind: ReplayDiffers})
	if stop("a"); len(Check("a", true)) > 0 {
		t.Error("the recording outlasts its test")
	}
	if stopOther(); isRecording() || recordingOf("a") != nil {
		t.Error("journals are recorded without a test")
	}
}
