package replication

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine"
)

// parseMaxFormat returns the newest data format that a replica with these capabilities reads.
func parseMaxFormat(caps []string) int {
	for _, name := range caps {
		if digits, ok := strings.CutPrefix(name, capFormat); ok {
			if format, err := strconv.ParseUint(digits, 10, 8); err == nil {
				return max(1, int(format))
			}
		}
	}
	return 1
}

// checkReads returns an error if the replica cannot read the store's data format. It covers all
// data that was read from the store before the call.
func (h *hello) checkReads(store *engine.Store) error {
	if format := store.Format(); format > h.maxFormat {
		return fmt.Errorf("this primary has data format %d, which the replica's release does not read; upgrade the replica", format)
	}
	return nil
}

// CheckReplicasRead returns an error that names a connected replica that does not read a data
// format. It returns nil if there is none. For engine.DeltaFormat, which no write depends on, it
// also considers chained replicas, and those that have recently disconnected.
func (m *Manager) CheckReplicasRead(format int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.sessions {
		if !s.hello.accepts(format) {
			return fmt.Errorf("replica %s does not read format %d; upgrade it first", s.replicaAddress(), format)
		}
	}
	for address, expires := range m.deltaVetoes {
		if format == engine.DeltaFormat && time.Now().Before(expires) {
			return fmt.Errorf("replica %s does not read format %d, and may reconnect", address, format)
		}
	}
	return nil
}

func (h *hello) accepts(format int) bool {
	return h.maxFormat >= format && (format != engine.DeltaFormat || !h.wholeValues)
}

func (s *session) replicaAddress() string {
	source, _, _ := net.SplitHostPort(s.conn.RemoteAddr().String())
	return net.JoinHostPort(cmp.Or(s.hello.addr, source), strconv.Itoa(s.hello.port))
}

// deltaVetoPeriod is how long a replica's veto outlasts its connection. A replica disconnects to
// install a full sync, so without this period it could never catch up.
const deltaVetoPeriod = 3 * time.Hour

var (
	errRepaired = errors.New("the log has lost records, whose writes the store may still contain")
	errDeltas   = errors.New("the log has deltas, which the replica's release does not read")
)

// noteDeltaVeto updates a replica's veto at the start and at the end of its session.
func (m *Manager) noteDeltaVeto(s *session) {
	if s.hello.copyOnly { // the replica's link has the veto
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now, address := time.Now(), s.replicaAddress()
	for other := range m.sessions {
		if other.since.After(s.since) && other.replicaAddress() == address { // it may have been upgraded
			return
		}
	}
	maps.DeleteFunc(m.deltaVetoes, func(other string, expires time.Time) bool { return other == address || now.After(expires) })
	if !s.hello.accepts(engine.DeltaFormat) {
		m.deltaVetoes[address] = now.Add(deltaVetoPeriod)
		s.store.SuspendDeltas()
	}
}

// needsWholeValues returns the value of hello.wholeValues for this node. In a cluster, the primary
// knows the releases of all nodes.
func (m *Manager) needsWholeValues() bool {
	if m.CheckReplicasRead(engine.DeltaFormat) == nil {
		return false
	}
	shard, _ := m.shard()
	return shard == ""
}

// readableFrom returns the offset from which the replica can apply the log. It covers all log that
// was read before the call.
func (s *session) readableFrom() engine.Offset {
	if s.hello.maxFormat < engine.DeltaFormat {
		return max(s.store.DeltasEnd(), s.store.RepairEnd())
	}
	return s.store.RepairEnd()
}

// checkReadable returns the reason why an offset is before readableFrom, or nil if it is not.
func (s *session) checkReadable(at engine.Offset) error {
	switch {
	case at >= s.readableFrom():
		return nil
	case at < s.store.RepairEnd():
		return errRepaired
	}
	return errDeltas
}
