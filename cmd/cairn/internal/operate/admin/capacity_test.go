package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
)

// sized returns a node with 100 keys of the given total size, which are stored uncompressed.
// fields override the defaults.
func sized(addr string, used int, fields string) Capacity {
	if !strings.Contains(fields, "db0") {
		fields += " db0:keys=100,expires=0"
	}
	info := fmt.Sprintf("maxdisk_used:%d store_bytes:%[1]d log_disk_bytes:0 log_start_offset:0 log_end_offset:0 "+
		"engine_disk_total:10000 engine_disk_available:5000 engine_disk_reserve:100 %s", used, fields)
	return parseCapacity(addr, strings.Join(strings.Fields(info), "\r\n"))
}

func TestPlanChecksCapacity(t *testing.T) {
	t.Parallel()
	const (
		cache    = "maxdisk:1000 maxmemory_policy:allkeys-lru"
		volatile = "maxdisk:1000 maxmemory_policy:volatile-lru"
		expiring = volatile + " db0:keys=100,expires=100"
	)
	for name, c := range map[string]struct {
		source, target, replica string
		want                    string
		stops                   bool
	}{
		"no limits":           {},
		"fits":                {target: "maxdisk:1500"},
		"beyond maxdisk":      {target: "maxdisk:1300", want: "B would reject writes", stops: true},
		"smaller replica":     {replica: "maxdisk:1000", want: "R would reject writes once it is promoted", stops: true},
		"cache":               {cache, cache, cache, "B would evict about 450 B", false},
		"database into cache": {"", cache, cache, "B would evict", true},
		"keys with TTLs":      {expiring, expiring, expiring, "B would evict", false},
		"keys without TTLs":   {volatile, volatile, volatile, "B would reject writes", true},
		"replica's disk":      {replica: "engine_disk_available:650", want: "R would run out of disk space", stops: true},
		"little headroom":     {target: "engine_disk_available:800", want: "B may run out of disk space"},
		"unknown disk":        {target: "engine_disk_total:0 engine_disk_available:0"},
	} {
		shards := divided(2, 2)
		shards[0].members = []Capacity{sized("A", 800, c.source)}
		shards[1].members = []Capacity{sized("B", 800, c.target), sized("R", 800, c.replica)}
		for _, force := range []bool{false, true} {
			p := &Plan{forced: force, shards: shards, moves: []*slotMove{{from: shards[0], to: shards[1], slots: []int{0}}}}
			p.checkTargets(&[keys.Slots]int64{3, 1})
			report, _ := p.MarshalJSON()
			if (p.Err() != nil) != (c.stops && !force) || !strings.Contains(string(report), c.want) || c.want == "" && len(p.warnings) > 0 {
				t.Errorf("%s, force %v: got %s, want %q", name, force, report, c.want)
			}
		}
	}
}

func TestFullShardAcceptsAnEqualReplica(t *testing.T) {
	t.Parallel()
	if got := sized("R", 0, "maxdisk:1000").CheckReplica(sized("A", 1010, "maxdisk:1000")); len(got) > 0 {
		t.Errorf("got %v, want no shortage", got)
	}
}

func TestSettingsWarnAboutEffects(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{
		"maxdisk 60 maxmemory-policy ALLKEYS-LRU":  "append mb, gb or %",
		"maxdisk 5% maxmemory-policy allkeys-lru":  "would evict about 325 B",
		"maxdisk 5% maxmemory-policy volatile-lru": "would reject writes",
		"maxdisk 1gb maxmemory-policy allkeys-lru": "may run out of disk space",
		"maxdisk 20%":             "",
		"free-space-reserve 6kb":  "would reject writes",
		"replication-acks 1":      "",
		"replication-acks 2":      "it has 1 connected replica",
		"min-replicas-to-write 2": "would reject writes",

		"min-replicas-to-write 2 min-replicas-max-lag 0": "",
	} {
		set, err := ParseAssignments(strings.Fields(words))
		if err != nil {
			t.Fatal(err)
		}
		c, n := &SettingsChange{set: set}, &NodeChange{values: map[string]string{"free-space-reserve": "100"}}
		c.warnAboutSpace(n, sized("A", 800, ""), false)
		c.warnAboutReplicas(n, &NodeState{fields: map[string]string{"connected_slaves": "2", "slave0": "state=online", "slave1": "state=send_bulk"}})
		if got := strings.Join(c.Warnings, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", words, got, want)
		}
	}
}
