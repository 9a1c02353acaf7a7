package replication

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
)

// oldestMaxFormat is the newest data format of release 1.0.0-rc.1. Earlier ones have a lower one.
const oldestMaxFormat = 4

// checkRelease returns an error that names the replica if its release is not supported.
func (s *session) checkRelease() error {
	if s.hello.maxFormat < oldestMaxFormat {
		return fmt.Errorf("replica %s runs a release before 1.0.0-rc.1; upgrade the replica", s.replicaAddress())
	}
	return nil
}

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
// format. It returns nil if there is none.
func (m *Manager) CheckReplicasRead(format int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.sessions {
		if s.hello.maxFormat < format {
			return fmt.Errorf("replica %s does not read format %d; upgrade it first", s.replicaAddress(), format)
		}
	}
	return nil
}

func (s *session) replicaAddress() string {
	source, _, _ := net.SplitHostPort(s.conn.RemoteAddr().String())
	return net.JoinHostPort(cmp.Or(s.hello.addr, source), strconv.Itoa(s.hello.port))
}
