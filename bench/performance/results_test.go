package main

import (
	"maps"
	"strings"
	"testing"
)

func mustParse(t *testing.T, text string) result {
	t.Helper()
	r, err := parseResult(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestParseResult(t *testing.T) {
	for _, test := range []struct {
		text string
		want map[figureKey]figure
		err  string
	}{
		{
			text: "puts c=1: kith 1874/s etcd 893/s ratio 2.1\nputs c=1: kith 1874/s nats 817/s ratio 9.9\n",
			want: map[figureKey]figure{
				{"puts c=1", "kith"}: {1874, "/s"},
				{"puts c=1", "etcd"}: {893, "/s"},
				{"puts c=1", "nats"}: {817, "/s"},
			},
		},
		{
			text: "CPU per 10k requests c=64 vs grpc: kith 5e-05 s grpc 0.3 s ratio 6000.0",
			want: map[figureKey]figure{
				{"CPU per 10k requests c=64", "kith"}: {0.00005, "s"},
				{"CPU per 10k requests c=64", "grpc"}: {0.3, "s"},
			},
		},
		{
			text: "failed: kith 0 etcd 224 ratio +Inf",
			want: map[figureKey]figure{{"failed", "kith"}: {0, ""}, {"failed", "etcd"}: {224, ""}},
		},
		{
			text: "grants: kith 1 etcd +Inf ratio +Inf",
			want: map[figureKey]figure{{"grants", "kith"}: {1, ""}},
		},
		{text: "calls: kith 9/s celery 0/s ratio +Inf", want: map[figureKey]figure{{"calls", "kith"}: {9, "/s"}}},
		{text: "idle: kith 1 %", want: map[figureKey]figure{{"idle", "kith"}: {1, "%"}}},
		{text: "  kith  puts  leader  1  1000\neach system: 3 processes\nPASS\n"},
		{text: "puts: kith 5/s etcd 1/s ratio 5.0\nputs: kith 6/s nats 1/s ratio 6.0", err: "two values"},
		{text: "puts: kith 5/s etcd", err: "malformed"},
		{text: "puts: kith 5 furlongs", err: "malformed"},
		{text: "puts: kith 1.2.3/s", err: "invalid syntax"},
	} {
		r, err := parseResult(test.text)
		if (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%q: error %v, want %q", test.text, err, test.err)
		}
		if !maps.Equal(r.figures, test.want) {
			t.Errorf("%q: figures %v, want %v", test.text, r.figures, test.want)
		}
	}
}

func TestRatio(t *testing.T) {
	for line, want := range map[string]string{
		"x: kith 16539/s etcd 15610/s ratio 0.9":         "1.06", // the printed ratio is not trusted
		"x: kith 2/s etcd 1/s ratio 2.20 (1.90 to 2.50)": "2.2 (1.90–2.5)",
		"x: kith 2/s etcd 1/s ratio 2.20 (1.90 to +Inf)": "2.0",
		"x: kith 20 ms etcd 1000 ms ratio 50.0":          "50.0",
		"x: kith 16 ms etcd 4 ms ratio 0.2":              "0.25",
		"x: kith 0 etcd 224 ratio +Inf":                  "",
		"x: kith 3 MiB etcd -1 MiB ratio -0.3":           "",
		"x: kith 3 s etcd 3 ms ratio 1.0":                "",
		"x: kith 3 ms":                                   "",
	} {
		if got := mustParse(t, line).ratioCell("x", "etcd"); got != want {
			t.Errorf("%s: ratio %q, want %q", line, got, want)
		}
	}
}

func TestFigureString(t *testing.T) {
	for f, want := range map[figure]string{
		{0, ""}:         "0",
		{999, "/s"}:     "999",
		{1680039, "/s"}: "1,680,039",
		{1351, "ms"}:    "1,351 ms",
		{0.097, "s"}:    "0.097 s",
		{-123.5, "MiB"}: "-123.5 MiB",
	} {
		if got := f.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMoreGoroutinesAreBetter(t *testing.T) {
	r := mustParse(t, "survived: kith 256 goroutines etcd 64 goroutines ratio 4.00")
	if got, _ := r.ratio("survived", "etcd"); got != 4 {
		t.Errorf("ratio %v, want 4", got)
	}
}
