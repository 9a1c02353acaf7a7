package tuning

import (
	"testing"
	"testing/fstest"
)

func TestMemoryHigh(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		groups string
		high   map[string]string // by directory
		want   uint64
	}{
		"no cgroup":   {},
		"no limit":    {"0::/a\n", map[string]string{"a/": "max\n"}, 0},
		"own":         {"0::/a/b\n", map[string]string{"a/b/": "100\n", "a/": "200\n", "c/": "1\n"}, 100},
		"ancestor":    {"0::/a/b\n", map[string]string{"a/b/": "max\n", "a/": "200\n"}, 200},
		"container":   {"0::/\n", map[string]string{"": "300\n"}, 300},
		"host's view": {"0::/../pod\n", map[string]string{"": "300\n"}, 300},
		"version 1":   {"4:memory:/a\n", map[string]string{"a/": "100\n"}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for dir, text := range c.high {
			root["sys/fs/cgroup/"+dir+"memory.high"] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := memoryHigh(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
