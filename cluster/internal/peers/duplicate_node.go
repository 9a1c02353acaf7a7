package peers

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Starting a node from a copied data directory creates two processes with the same node ID, which
// would keep taking each other's slots. To detect this, every process puts a random nonce in its
// record. If a process receives its own ID with a different nonce, or finds its previous address in
// nodes.conf, it probes that address. If nothing responds, or it reaches itself, the record was
// from its own previous run. If another process responds, the one with the shorter uptime
// withdraws: it stops serving and leaves gossip and the Raft group until it is restarted or gets a
// new ID (CLUSTER RESET HARD).
//
// The probed process decides which one withdraws, using only durations:
//
//	request:  format(1) id(20) nonce(8) uptime(8, ms)
//	response: verdict(1)
const (
	identityFormat  = 1
	identitySize    = 1 + slotmap.NodeIDBytes + 8 + 8
	identityTimeout = time.Second
	// duplicateProbeInterval is the minimum time between two probes, in milliseconds.
	duplicateProbeInterval = 1000
)

// Responses to a probe.
const (
	verdictNotDuplicate = iota // not a duplicate of the caller
	verdictYield               // the caller withdraws
	verdictStay                // the probed process withdraws
)

// duplicateDetector sends and serves probes.
type duplicateDetector struct {
	env
	// probed is called after each probe. withdrawn is called, without locks, after this process has
	// withdrawn.
	probed    func(t *topology.Table, now int64)
	withdrawn func()

	// The table's lock guards these fields, because they change together with the table's suspected
	// duplicate.
	probing bool
	next    int64 // earliest next probe, in Unix ms
}

// maybeProbe starts probing a suspected duplicate, if there is one.
func (d *duplicateDetector) maybeProbe(t *topology.Table, now int64) {
	suspect, ok := t.SuspectedDuplicate()
	if !ok || d.probing || now < d.next {
		return
	}
	d.probing, d.next = true, now+duplicateProbeInterval
	nonce := t.Own().Nonce
	d.tasks.Go(func() { d.probe(&suspect, nonce) })
}

func (d *duplicateDetector) probe(r *topology.Record, nonce uint64) {
	addr := r.BusAddr()
	verdict, err := d.sendProbe(addr, r.ID, nonce)
	t := d.table.Lock()
	defer d.table.Unlock()
	d.probing = false
	if t.Self() != r.ID {
		return
	}
	switch {
	case err != nil && r.Version > t.Own().Version-1 && r.Nonce != 0:
		d.log.Warn("cluster: another process may be running with this node's ID but does not respond; check whether a data directory was copied", "node", r.ID, "addr", addr, "err", err)
	case verdict == verdictYield:
		d.withdraw(t, addr)
	case verdict == verdictStay:
		d.logDuplicate(t, addr)
	}
	t.ClearSuspect(r)
	d.probed(t, d.table.Now())
}

func (d *duplicateDetector) sendProbe(addr string, id slotmap.NodeID, nonce uint64) (verdict byte, err error) {
	ctx, cancel := context.WithTimeout(d.ctx, identityTimeout)
	defer cancel()
	conn, err := d.bus.Dial(ctx, addr, gossip.KindIdentity)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	b := id.Append([]byte{identityFormat})
	b = binary.BigEndian.AppendUint64(b, nonce)
	b = binary.BigEndian.AppendUint64(b, uint64(d.table.Uptime().Milliseconds()))
	if _, err := conn.Write(b); err != nil {
		return 0, err
	}
	var answer [1]byte
	_, err = io.ReadFull(conn, answer[:])
	return answer[0], err
}

// serve handles a probe and decides which process withdraws.
func (d *duplicateDetector) serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(identityTimeout))
	b := make([]byte, identitySize)
	if _, err := io.ReadFull(conn, b); err != nil || b[0] != identityFormat {
		return
	}
	id, b := slotmap.DecodeNodeID(b[1:]), b[1+slotmap.NodeIDBytes:]
	verdict := d.verdict(id, binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), conn.RemoteAddr().String())
	_, _ = conn.Write([]byte{verdict})
}

func (d *duplicateDetector) verdict(id slotmap.NodeID, nonce, uptime uint64, from string) byte {
	t := d.table.Lock()
	defer d.table.Unlock()
	switch {
	case id != t.Self() || nonce == t.Own().Nonce:
		return verdictNotDuplicate
	case t.Withdrawn():
		return verdictStay
	case uptime > uint64(d.table.Uptime().Milliseconds()):
		d.withdraw(t, from)
		return verdictStay
	default:
		d.logDuplicate(t, from)
		return verdictYield
	}
}

// withdraw stops this process from serving and from taking part in the cluster.
func (d *duplicateDetector) withdraw(t *topology.Table, peer string) {
	if t.Withdrawn() {
		return
	}
	t.Withdraw(d.table.Now())
	d.table.PublishDeferred()
	d.log.Error("cluster: ANOTHER PROCESS RUNS WITH THIS NODE'S ID and was started earlier; this process has stopped serving. "+
		"Was a data directory copied? Stop this process, or turn it into a new, empty node with CLUSTER RESET HARD",
		"node", t.Self(), "other", peer)
	d.tasks.Go(func() {
		if d.table.View().Withdrawn() {
			d.withdrawn()
		}
	})
}

// logDuplicate logs that the other process has withdrawn.
func (d *duplicateDetector) logDuplicate(t *topology.Table, peer string) {
	d.log.Error("cluster: another process was started with this node's ID and has withdrawn; this process keeps serving. Was a data directory copied? Stop the other process",
		"node", t.Self(), "other", peer)
}
