package monitoring

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
)

// scenario is a lasting state of real nodes, and the alerts that it must raise.
type scenario struct {
	layout layout
	inject func(*deployment)
	// alerts lists names without the prefix "Cairn". Only Status* and *LossNotTolerated use the
	// exporter. If the list is empty, no alert may fire, and if it has only tickets, none may page.
	alerts string
	lasts  time.Duration // in virtual time; an hour by default
	gate   bool          // also runs without the soak tag
}

var (
	acks      = []string{"--replication-acks", "1"}
	single    = layout{}
	pair      = layout{replicas: 1}
	oneShard  = layout{shards: 1, replicas: 2}
	twoShards = layout{shards: 2, replicas: 1}
)

const day = 24 * time.Hour

var scenarios = map[string]scenario{
	"replica gone":   {layout: layout{2, 1, acks}, inject: killReplica, alerts: "NodeAbsent TooFewReplicas RedundancyLost StatusDegraded HostLossNotTolerated ZoneLossNotTolerated"},
	"primary gone":   {layout: oneShard, inject: killPrimary, alerts: "NodeAbsent RedundancyLost", lasts: 30 * day},
	"quorum lost":    {layout: oneShard, alerts: "ClusterDown StatusUnusable", inject: func(d *deployment) { kill(d.replicas...) }},
	"all nodes gone": {layout: oneShard, alerts: "AllNodesAbsent StatusUnusable", lasts: 6 * day, inject: func(d *deployment) { kill(d.members...) }},
	"shard gone":     {layout: layout{3, 0, []string{"--cluster-require-full-coverage", "no"}}, inject: killPrimary, alerts: "SlotsUnavailable"},
	"shard waits": {layout: oneShard, alerts: "ClusterDown", inject: func(d *deployment) {
		breakReplication(d)
		do(d.t, d.primary.Node, "SET", "b", "2")
		must(d.t, d.primary.Stop(time.Minute))
	}},
	"no candidate": {layout: oneShard, alerts: "ClusterDown", inject: func(d *deployment) {
		d.configure("cluster-replica-no-failover", "yes")
		killPrimary(d)
	}},
	"replica hangs": {layout: layout{0, 1, acks}, alerts: "Down TooFewReplicas ReplicaLags", inject: func(d *deployment) {
		must(d.t, d.replicas[0].Pause())
	}},
	"node isolated": {layout: oneShard, alerts: "NodeAbsent ClusterDown", inject: func(d *deployment) {
		killPrimary(d)
		d.start(d.primary, "--cluster-bus-secret", strings.Repeat("other", 8))
	}},
	"replication broken": {layout: oneShard, inject: breakReplication, alerts: "ReplicaLinkDown RedundancyLost"},
	"disk full": {layout: single, alerts: "WritesRefused", inject: func(d *deployment) {
		d.configure("free-space-reserve", "1000000gb")
		d.awaitReply(d.primary, "-MISCONF", "SET", "b", "2")
	}},
	"maxdisk reached": {layout: single, alerts: "MaxDiskReached", gate: true, inject: func(d *deployment) {
		d.configure("maxdisk", "1")
		d.awaitReply(d.primary, "-OOM", "SET", "b", "2")
	}},
	"slot left open": {layout: layout{shards: 3}, alerts: "SlotLeftOpen", inject: func(d *deployment) {
		do(d.t, d.members[1].Node, "CLUSTER", "SETSLOT", "0", "IMPORTING", do(d.t, d.primary.Node, "CLUSTER", "MYID"))
	}},
	"writes discarded":   {layout: oneShard, inject: discardWrite, alerts: "Rollback"},
	"all copies corrupt": {layout: oneShard, inject: corruptShard, alerts: "Damage RepairBlocked"},
	"node cannot start": {layout: oneShard, alerts: "NodeAbsent", inject: func(d *deployment) {
		do(d.t, d.primary.Node, "SAVE")
		killPrimary(d)
		manifests, _ := filepath.Glob(filepath.Join(d.primary.Dir, "store", "MANIFEST-*"))
		for _, file := range manifests {
			must(d.t, os.WriteFile(file, []byte("corrupt"), 0o600))
		}
		if d.primary.Start() == nil {
			d.t.Fatal("the node starts")
		}
	}},
	"disk wiped": {layout: oneShard, alerts: "NodeAbsent NodeNotJoined", inject: func(d *deployment) { wipe(d, d.replicas[0]) }},
	"primary lost data": {layout: pair, alerts: "PrimaryLostData", inject: func(d *deployment) {
		syncShard(d)
		wipe(d, d.primary)
	}},
	"forgotten node runs": {layout: twoShards, inject: reviveForgotten, alerts: "ClusterDown RedundancyLost"},
	"removed node runs":   {layout: layout{shards: 1, replicas: 3}, inject: removeReplica, alerts: "NodeNotJoined"},
	"scaled in": {layout: layout{shards: 1, replicas: 3}, inject: func(d *deployment) {
		removeReplica(d)
		killReplica(d)
	}},
	"standalone primary gone": {layout: pair, inject: killPrimary, alerts: "PrimaryAbsent"},
	"standalone replica gone": {layout: layout{0, 1, []string{"--min-replicas-to-write", "1"}}, inject: killReplica, alerts: "TooFewReplicas RedundancyLost", gate: true},
	"recent snapshot":         {layout: oneShard, inject: snapshotAndFailOver, lasts: day},
	"old snapshot":            {layout: oneShard, inject: snapshotAndFailOver, alerts: "SnapshotOverdue", lasts: 3 * day},
	"no snapshot": {layout: single, alerts: "SnapshotOverdue BackupBehind", gate: true, inject: func(d *deployment) {
		killPrimary(d)
		d.start(d.primary, "--backup-recipients", "none", "--backup-url", "file://"+d.t.TempDir(), "--backup-max-bandwidth", "1")
	}},
}

func killPrimary(d *deployment) { kill(d.primary) }
func killReplica(d *deployment) { kill(d.replicas[0]) }

func removeReplica(d *deployment) {
	d.cairn("cluster", "remove", d.primary.Addr(), d.replicas[0].Addr(), "--yes")
}

// syncShard waits until a write is on the disks of all members.
func syncShard(d *deployment) {
	c, err := d.primary.Dial()
	must(d.t, err)
	defer c.Close()
	_, err = c.Pipeline([]string{"SET", "b", "synced"}, []string{"WAITAOF", "1", strconv.Itoa(len(d.replicas)), "0"})
	must(d.t, err)
}

// breakReplication disconnects the replicas, and leaves the cluster bus intact.
func breakReplication(d *deployment) {
	d.configure("masteruser", "unknown")
	d.configure("masterauth", "wrong")
	do(d.t, d.primary.Node, "CLIENT", "KILL", "TYPE", "replica")
	d.awaitSamples(d.primary.metrics, samples{"redis_connected_slaves{}": 0})
}

func discardWrite(d *deployment) {
	breakReplication(d)
	do(d.t, d.primary.Node, "SET", "b", "2")
	killPrimary(d)
	for _, m := range d.replicas {
		do(d.t, m.Node, "CONFIG", "SET", "masteruser", "", "masterauth", "")
	}
	d.awaitSamples(d.exporter, samples{"cairn_status_healthy_nodes{}": 2, "cairn_status_unserved_slots{}": 0})
	d.start(d.primary)
}

func corruptShard(d *deployment) {
	syncShard(d)
	for _, m := range d.shard() {
		do(d.t, m.Node, "SAVE")
		poll.Succeeds(d.t, time.Minute, func() error {
			_, err := durability.FlipBit(vfs.Default, m.Dir, durability.Data, rand.New(rand.NewPCG(1, 1)))
			return err
		})
	}
	for _, m := range d.shard() {
		do(d.t, m.Node, "CAIRN.SCRUB", "START")
	}
}

func wipe(d *deployment, m *member) {
	kill(m)
	must(d.t, os.RemoveAll(m.Dir))
	must(d.t, os.Mkdir(m.Dir, 0o700))
	d.start(m)
}

func reviveForgotten(d *deployment) {
	killReplica(d)
	d.cairn("cluster", "remove", d.primary.Addr(), d.replicas[0].Addr(), "--yes", "--force")
	d.start(d.replicas[0])
}

// snapshotAndFailOver leaves a primary that knows the snapshot only from the backup storage.
func snapshotAndFailOver(d *deployment) {
	args := []string{"--backup-recipients", "none", "--backup-url", "file://" + d.t.TempDir(), "--backup-log-interval", "1"}
	for range 2 {
		for _, m := range d.members {
			d.stop(m)
			d.start(m, args...)
			d.awaitSamples(d.exporter, samples{"cairn_status_healthy_nodes{}": float64(len(d.members))})
		}
		poll.Within(d.t, "the backup is complete", 2*time.Minute, func() bool {
			return slices.ContainsFunc(d.members, func(m *member) bool { return fetch(m.metrics)[`cairn_backup_state{state="ok"}`] == 1 })
		})
	}
}
