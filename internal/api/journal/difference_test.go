package journal

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestCompareValuesThatEncodeThemselves(t *testing.T) {
	for _, tt := range []struct {
		live, replayed string
		differ         bool
	}{
		{`[1,{"a":[2,3]}]`, `[{"a":[3,2]},1]`, false},
		{`{"a":1,"b":2}`, `{"b":2,"a":1}`, false},
		{`"alice,bob"`, `"bob,alice"`, false},
		{`{"1A":"alice","1B":"bob"}`, `{"1A":"bob","1B":"alice"}`, true},
		{`[["1A","alice"],["1B","bob"]]`, `[["1A","bob"],["1B","alice"]]`, true},
		{`90000000000000000012`, `90000000000000000021`, true},
	} {
		d := compareJSON("state", reflect.TypeFor[json.RawMessage](), []byte(tt.live), []byte(tt.replayed))
		if (d != nil) != tt.differ {
			t.Errorf("%s and %s: difference %v", tt.live, tt.replayed, d)
		}
	}
}
