package redis

import (
	"strings"
	"testing"
)

// TestPackedAsRedis compares with the library that Cerbas used: cmsgpack of the Redis server.
func TestPackedAsRedis(t *testing.T) {
	const head = "\x82\xa6status\xa2ok\xa4data"
	s := startRedis(t)
	for _, value := range []string{
		`null`, `true`, `false`, `""`, `"ä \" \u0000 \n"`, `{"a":[1,{"b":null}]}`, `[]`,
		`[0,1,127,128,255,256,65535,65536,4294967295,4294967296,9007199254740992]`,
		`[-1,-32,-33,-128,-129,-32768,-32769,-2147483648,-2147483649]`,
		`[3.5,0.1,-0.0,1.0,1e3,1e19,1e300,1e-320,3.4e38,-2.25]`,
		`"` + strings.Repeat("x", 31) + `"`, `"` + strings.Repeat("x", 32) + `"`, `"` + strings.Repeat("x", 255) + `"`,
		`"` + strings.Repeat("x", 256) + `"`, `"` + strings.Repeat("x", 65536) + `"`,
		`[1` + strings.Repeat(",1", 14) + `]`, `[1` + strings.Repeat(",1", 15) + `]`, `[1` + strings.Repeat(",1", 65535) + `]`,
	} {
		want, err := s.Eval(t.Context(), "return cmsgpack.pack(cjson.decode(ARGV[1]))", nil, "["+value+"]").Text()
		if err != nil {
			t.Fatal(err)
		}
		if got := packReply("ok", []byte("["+value+"]")); string(got) != head+want {
			t.Errorf("%.40s: got %.80x, want %.80x", value, got, head+want)
		}
	}
	for value, want := range map[string]string{
		`{}`: "\x80", `{"b":1,"a":2}`: "\x82\xa1a\x02\xa1b\x01",
		`9007199254740993`: "\xcf\x00\x20\x00\x00\x00\x00\x00\x01", `18446744073709551615`: "\xcf" + strings.Repeat("\xff", 8),
	} {
		if got := packReply("ok", []byte(value)); string(got) != head+want {
			t.Errorf("%s: got %x, want %x", value, got, head+want)
		}
	}
}
