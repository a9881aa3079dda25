package flagvalue

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestFlags(t *testing.T) {
	for _, tt := range []struct {
		flag   string
		values []string
		want   string // the result, or the end of the error
	}{
		{"list", []string{"a,b", "c"}, `["a" "b" "c"]`},
		{"list", []string{" a , b,\u00a0c,"}, `["a" "b" "c"]`},
		{"list", []string{"\ufeffa\r\n\r\nb\n"}, `["a" "b"]`},
		{"list", []string{`Jo Ann, "b,c"`}, `["Jo Ann" "b,c"]`},
		{"list", []string{""}, `[]`},
		{"list", []string{" , "}, "the list has no items"},
		{"list", []string{`"a`}, "must enclose a whole item"},

		{"allow", []string{"a, b", "c"}, `["a" "b" "c"]`},
		{"allow", []string{""}, "omit the flag to allow all"},
		{"allow", []string{" "}, "the list has no items"},
		{"allow", []string{`""`}, "the list has no items"},

		{"joined", []string{"a:1, b:2,", "", "[::1]:3"}, `"a:1,b:2,[::1]:3"`},

		{"pairs", []string{"a=1, b = 2", "c=3,4", `"d=5,6"`}, `map["a":"1" "b":"2" "c":"3,4" "d":"5,6"]`},
		{"pairs", []string{"a=1", "a=2"}, `map["a":"2"]`},
		{"pairs", []string{"a"}, "give KEY=VALUE"},
	} {
		var (
			items  []string
			joined string
			pairs  map[string]string
		)
		f := pflag.NewFlagSet("test", pflag.ContinueOnError)
		f.Var(List(&items), "list", "")
		f.Var(AllowList(&items), "allow", "")
		f.Var(Joined(&joined), "joined", "")
		f.Var(Pairs(&pairs), "pairs", "")

		var args []string
		for _, value := range tt.values {
			args = append(args, "--"+tt.flag+"="+value)
		}

		var got string
		switch err := f.Parse(args); {
		case err != nil:
			got = err.Error()
		case tt.flag == "joined":
			got = fmt.Sprintf("%q", joined)
		case tt.flag == "pairs":
			got = fmt.Sprintf("%q", pairs)
		default:
			got = fmt.Sprintf("%q", items)
		}
		if !strings.HasSuffix(got, tt.want) {
			t.Errorf("%q: got %s, want %s", args, got, tt.want)
		}
	}
}
