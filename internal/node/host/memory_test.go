package host

import (
	"testing"
	"testing/fstest"
)

func TestCgroupLimit(t *testing.T) {
	for _, test := range []struct {
		name, own string
		files     map[string]string
		want      int64
	}{
		{"no cgroups", "", nil, 0},
		{"a container", "0::/\n", map[string]string{"memory.max": "1000\n", "memory.high": "max\n"}, 1000},
		{"no limit", "0::/\n", map[string]string{"memory.max": "max\n"}, 0},
		{"MemoryHigh", "0::/a\n", map[string]string{"a/memory.max": "1000\n", "a/memory.high": "800\n"}, 800},
		{"that of a slice", "0::/a/b:c\n", map[string]string{"a/memory.max": "500\n", "a/b:c/memory.max": "900\n"}, 500},
		{"that of another service", "0::/a\n", map[string]string{"b/memory.max": "500\n"}, 0},
		{"outside the namespace", "0::/../a\n", map[string]string{"memory.max": "500\n"}, 0},
		{"version 1", "5:cpu:/x\n4:memory:/docker/1\n0::/\n", map[string]string{"memory/memory.limit_in_bytes": "700\n"}, 700},
		{"version 1 without a limit", "4:memory:/\n", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0},
		{"a joint mount", "4:cpu,memory:/a\n", map[string]string{"cpu,memory/a/memory.limit_in_bytes": "700\n"}, 700},
		{"a link to a joint mount", "4:cpu,memory:/\n", map[string]string{"memory/memory.limit_in_bytes": "700\n"}, 700},
		{"nonsense", "\n?\n", map[string]string{"memory.max": "-5", "memory.high": "1e3"}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(test.own)}}
		for name, text := range test.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupLimit(root); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
}
