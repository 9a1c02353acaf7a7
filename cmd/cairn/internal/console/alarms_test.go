package console

import (
	"strings"
	"testing"
)

// TestAlarms checks that a node raises an alarm if, and only if, it has a problem.
func TestAlarms(t *testing.T) {
	const (
		disk    = "engine_disk_total:1000000000000 "
		reserve = "engine_disk_reserve:268435456 "
	)
	for _, c := range []struct{ name, info, want string }{
		{"healthy", disk + reserve + "engine_disk_used:1000000000 engine_disk_available:500000000000", ""},
		{"disk shared with other data, enough free space", disk + reserve + "engine_disk_used:67000000 engine_disk_available:12000000000", ""},
		{"free space close to the reserve", disk + reserve + "engine_disk_used:67000000 engine_disk_available:400000000", "nearly full: 381.5 MiB left"},
		{"large data set, little headroom", disk + reserve + "engine_disk_used:900000000000 engine_disk_available:60000000000", "nearly full"},
		{"writes already rejected, as the report shows", disk + reserve + "engine_writes_refused:disk engine_disk_available:1000", ""},
		{"file system reports no sizes", reserve, ""},
		{"maxdisk reached, as the report shows", "maxdisk:1048576 maxdisk_rejecting:1", ""},
		{"failing disk", "log_failed:1", "writes to its disk are failing"},
		{"hung disk", "engine_disk_stall_seconds:7.2", "pending for 7 s"},
		{"corrupt file no longer in use", "engine_health:ok engine_corruptions:1", ""},
		{"damage", "engine_corruptions:2 engine_corrupt_records:1", "3 corruption errors"},
	} {
		info := map[string]string{}
		for field := range strings.FieldsSeq(c.info) {
			name, value, _ := strings.Cut(field, ":")
			info[name] = value
		}
		got := alarms("127.0.0.1:6379", info)
		if c.want == "" && len(got) != 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0].Text, c.want)) {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}
