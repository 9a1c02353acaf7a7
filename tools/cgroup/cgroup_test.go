package cgroup

import "testing"

func TestOwnDir(t *testing.T) {
	t.Parallel()
	const (
		v1        = "30 25 0:27 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n"
		container = "30 25 0:27 /docker/1 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
		cpu       = "31 25 0:28 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n"
		v2        = "32 25 0:29 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
	)
	for _, c := range []struct {
		membership, mounts, want string
		v2                       bool
	}{
		{"4:memory:/jobs/a\n1:cpu:/\n0::/\n", cpu + v2 + v1, "/sys/fs/cgroup/memory/jobs/a", false},
		{"4:memory:/docker/1\n", container, "/sys/fs/cgroup/memory", false},
		{"0::/user.slice/run.scope\n", v2, "/sys/fs/cgroup/user.slice/run.scope", true},
		{"4:memory:/docker/2\n", container, "", false},
		{"1:cpu:/\n", cpu, "", false},
	} {
		dir, isV2, err := ownDir(c.membership, c.mounts)
		if dir != c.want || isV2 != c.v2 || (err == nil) != (c.want != "") {
			t.Errorf("%q: got %q, version 2: %t, %v; want %q", c.membership, dir, isV2, err, c.want)
		}
	}
}
