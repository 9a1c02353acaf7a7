package topology

import (
	"cmp"
	"net"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
)

// Process describes one run of a node.
type Process struct {
	// Nonce distinguishes this process from others with the same node ID. It must not be 0.
	Nonce uint64
	// Grouped is set if the node is configured to take part in a Raft group.
	Grouped bool
	// Boot identifies the machine's current boot, or is empty if that is unknown.
	Boot string
	// Fresh is set if the node's store was created during this startup.
	Fresh bool
	// Repaired is set if its log was cut by a repair. Terms holds the IDs of the log's terms.
	Repaired bool
	Terms    []string
	// TornTail is set if this startup discarded an invalid record at the end of the log.
	TornTail bool
}

// Restore builds the table from nodes.conf, or for a new single node if was is nil. last is this
// node's record from the previous run. The caller must call Configure and Recompute afterwards.
func Restore(was *Saved, p Process, set Settings, now int64) (t *Table, last Record) {
	last = Record{ID: slotmap.NewNodeID()}
	if was != nil {
		last = was.records[slices.IndexFunc(was.records, func(r Record) bool { return r.ID == was.self })]
	}
	if last.Shard == "" {
		last.Shard = slotmap.NewNodeID()
	}
	self := last
	self.Nonce, self.MaxFormat, self.Identifies = p.Nonce, engine.MaxFormat, true
	// Versions start from the clock. If the clock went backward, acceptOwn corrects the version.
	self.Version = uint64(now)
	t = New(self, set, now)
	t.grouped, t.bootID = p.Grouped, p.Boot
	if was != nil {
		t.currentEpoch = max(t.currentEpoch, was.currentEpoch)
		t.migrating, t.importing, t.marksEpoch = was.migrating, was.importing, was.marksEpoch
		t.promised, t.logEpoch, t.leaving = was.promised, was.logEpoch, was.leaving
		t.dropped, t.quarantined = was.dropped, was.quarantined
		t.behind, t.minOffset = was.behind, was.minOffset
		for _, r := range was.records {
			if r.ID != was.self {
				r.MaxFormat, r.Identifies = uint8(min(was.peerFormat, engine.MaxFormat)), was.peersIdentify
				t.peers[r.ID] = &peer{Record: r, created: now, stored: true, liveness: newLiveness(now)}
			}
		}
	}
	t.suspectDuplicate(&last)
	t.detectUncleanRestart(was, p.TornTail)
	t.detectDataLoss(was, p)
	return t, last
}

// Listeners describes the addresses on which this node listens.
type Listeners struct {
	Port, TLSPort, BusPort int
	// HasIP reports whether the node still listens on an IP address that it had before.
	HasIP func(ip string) bool
}

// Configure replaces the settings and updates this node's record from them.
func (t *Table) Configure(set Settings, l Listeners) {
	t.set = set
	t.boot = t.bootMarker()
	me := t.me()
	before := me.Record
	me.Port = cmp.Or(set.AnnouncePort, l.Port)
	me.TLSPort = cmp.Or(set.AnnounceTLSPort, l.TLSPort)
	me.BusPort = cmp.Or(set.AnnounceBusPort, l.BusPort)
	if set.AnnounceIP != "" {
		me.IP = set.AnnounceIP
	} else if me.IP != "" && !l.HasIP(me.IP) {
		me.IP = ""
	}
	me.Hostname, me.NoFailover = set.AnnounceHostname, set.ReplicaNoFailover
	if tracks := set.ReplicationAcks == 0; !me.Reported || tracks != me.Tracks {
		me.Tracking = Tracking{Reported: true, Tracks: tracks}
		t.syncMinOffset()
	}
	me.Zone, me.HostLabel = validName(set.Zone), validName(set.HostLabel)
	if me.HostLabel != before.HostLabel {
		t.touch()
	}
	if me.IP != before.IP || me.Hostname != before.Hostname || me.Port != before.Port || me.BusPort != before.BusPort ||
		me.TLSPort != before.TLSPort || me.NoFailover != before.NoFailover || me.Zone != before.Zone || me.Tracking != before.Tracking {
		t.touch()
	}
}

// Settings returns the current settings.
func (t *Table) Settings() Settings { return t.set }

// Self returns this node's ID.
func (t *Table) Self() slotmap.NodeID { return t.self }

// Own returns this node's record. The caller must not modify its slices.
func (t *Table) Own() Record { return t.me().Record }

// LearnIP adopts the local address of a connection as this node's, unless one is configured or a
// better one is known, and reports whether it did. Redis does the same on CLUSTER MEET.
func (t *Table) LearnIP(ip net.IP) bool {
	me := t.me()
	known := net.ParseIP(me.IP)
	if t.set.AnnounceIP != "" || known != nil && (!known.IsLoopback() || ip.IsLoopback()) {
		return false
	}
	me.IP = ip.String()
	t.touch()
	return true
}

// SetOffset records the end of this node's log.
func (t *Table) SetOffset(end uint64) {
	if me := t.me(); end != me.Offset {
		me.Offset = end
		t.touch()
	}
}

// SetLink records the state of this node's link to its primary. See Record.Unlinked.
func (t *Table) SetLink(unlinked, unsynced bool) {
	if me := t.me(); unlinked != me.Unlinked || unsynced != me.Unsynced {
		me.Unlinked, me.Unsynced = unlinked, unsynced
		t.touch()
	}
}
