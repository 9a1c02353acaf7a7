package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
)

// sourceTopology asks a node of the source for the primaries.
func sourceTopology(ctx context.Context, source wire.Endpoint, addr string) (t wire.Topology, err error) {
	err = withConn(ctx, source, addr, func(conn *wire.Conn) (err error) {
		t, err = conn.Topology(addr)
		return err
	})
	switch {
	case wire.IsReply(err, "NOAUTH"):
		err = fmt.Errorf("%s requires a password: use --follow-password-file, or set CAIRN_FOLLOW_PASSWORD", addr)
	case err != nil && source.TLS != nil && source.TLS.GetClientCertificate == nil && errors.As(err, new(*net.OpError)):
		// TLS 1.3 reports a missing client certificate after the handshake, or just closes the
		// connection.
		err = fmt.Errorf("%w (if the source requires a client certificate, use --cert and --cert-key)", err)
	}
	return t, err
}

// errSlotsMoved ends a migration: a key that moves is deleted in one primary's stream and restored
// in another's, and the two streams have no common order.
var errSlotsMoved = errors.New("slots have moved between the source's primaries, so the copy may differ: start again with --replace when resharding has finished")

// sameSlots reports whether two topologies divide the slots in the same way. A failover does not
// change that.
func sameSlots(a, b *wire.Topology) bool {
	return slices.EqualFunc(a.Shards, b.Shards, func(a, b wire.Shard) bool { return slices.Equal(a.Ranges, b.Ranges) })
}

// errFailover reports that the source's nodes have different views, so that a node that claims to
// be a primary may have been replaced.
var errFailover = errors.New("the source cluster's primaries disagree about which nodes are primaries, or one has failed over")

// checkCluster verifies that all primaries of a source cluster have the view want, and that none is
// migrating a slot. The keys of such a slot may be on a node that owns no slot yet.
func (m *Migration) checkCluster(ctx context.Context, want *wire.Topology) error {
	if !want.Cluster {
		return nil
	}
	for _, addr := range primaries(want) {
		err := withConn(ctx, m.Source, addr, func(conn *wire.Conn) error {
			conn.Timeout = cutoverTimeout
			switch view, err := conn.Topology(addr); {
			case err != nil:
				return err
			case !sameSlots(want, &view):
				return errSlotsMoved
			case !slices.EqualFunc(want.Shards, view.Shards, func(a, b wire.Shard) bool { return a.ID == b.ID }):
				return errFailover
			}
			nodes, err := conn.Must("CLUSTER", "NODES")
			if wire.IsReply(err, "") {
				return m.Loss.Check(loss.NoVerify, "cannot check for an unfinished slot migration (the user needs +cluster|nodes): %v", err)
			}
			if strings.Contains(nodes.Text, "->-") || strings.Contains(nodes.Text, "-<-") {
				return errSlotsMoved
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// position is a point in a replication stream. Offsets are comparable only if the IDs are equal.
type position struct {
	id     string
	offset int64
}

// maxReplicaChain bounds the number of replicas between a source and its primary.
const maxReplicaChain = 8

// primaryPosition returns the end of the replication stream of the node at addr. For a replica it
// asks the primary, which may have acknowledged writes that the replica has not received. If INFO
// is denied, it calls fallback with a connection to the primary.
func primaryPosition(ctx context.Context, source wire.Endpoint, addr string, fallback func(*wire.Conn) (position, error)) (p position, err error) {
	err = withPrimary(ctx, source, addr, func(conn *wire.Conn, info map[string]string) (err error) {
		if info == nil {
			p, err = fallback(conn)
			return err
		}
		p.id = info["master_replid"]
		p.offset, err = strconv.ParseInt(info["master_repl_offset"], 10, 64)
		return err
	})
	return p, err
}

// withPrimary calls fn with a connection to the node at addr, or to its primary if it is a replica.
// info is that node's INFO replication, or nil if it is denied.
func withPrimary(ctx context.Context, source wire.Endpoint, addr string, fn func(conn *wire.Conn, info map[string]string) error) error {
	named := addr
	for range maxReplicaChain {
		primary := ""
		err := withConn(ctx, source, addr, func(conn *wire.Conn) error {
			conn.Timeout = cutoverTimeout
			info, err := conn.Info("replication")
			switch {
			case wire.IsReply(err, "NOPERM") || wire.IsReply(err, "ERR"):
				if hello, _ := conn.Do("HELLO", "2"); hello.Field("role").Text != "master" {
					return fmt.Errorf("%s may be a replica, and finding its primary needs +info: %w", addr, err)
				}
				err = fn(conn, nil)
			case err != nil:
			case info["role"] == "slave":
				primary = net.JoinHostPort(info["master_host"], info["master_port"])
			default:
				err = fn(conn, info)
			}
			return err
		})
		if err != nil && addr != named {
			err = fmt.Errorf("%s is a replica, and its primary's offset cannot be queried: %w", named, err)
		}
		if primary == "" {
			return err
		}
		addr = primary
	}
	return fmt.Errorf("%s is a replica, and its chain of replicas leads to no primary", named)
}

// positionBySync gets the position from the reply to a request for a full sync, which is the only
// way for a user who may do nothing but replicate. The source forks, but Redis 7 and later write no
// keys. Without the psync2 capability, the request cannot join another replica's older snapshot.
func positionBySync(conn *wire.Conn) (position, error) {
	for _, option := range [][2]string{{"capa", "eof"}, {"rdb-only", "1"}, {"rdb-filter-only", ""}} {
		if _, err := conn.Do("REPLCONF", option[0], option[1]); err != nil { // older servers reject some
			return position{}, err
		}
	}
	reply, err := psync(conn, position{"?", -1})
	if err != nil {
		return position{}, err
	}
	return parseFullResync(reply)
}
