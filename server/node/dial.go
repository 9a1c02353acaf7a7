package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
)

// dial connects to another node's client port. If secure is set, it uses TLS with this node's
// certificate.
func (n *Node) dial(ctx context.Context, addr string, secure bool) (net.Conn, error) {
	conn, err := n.network.Dial(ctx, "", addr)
	if err != nil || !secure {
		return conn, err
	}
	conf, err := n.certificates.client.Get(n.Config.TLSFiles())
	var policy *config.TLSPolicy
	if err == nil {
		policy, err = n.Config.TLSPolicy()
	}
	if err == nil {
		conf = conf.Clone() // the reloader shares it among connections
		policy.ApplyToClient(conf)
		secured := tls.Client(conn, conf)
		if err = secured.HandshakeContext(ctx); err == nil {
			return secured, nil
		}
		err = fmt.Errorf("TLS with %s: %w", addr, err)
	}
	_ = conn.Close()
	return nil, err
}

// dialTarget implements keymigrate.Options.Dial.
func (n *Node) dialTarget(ctx context.Context, addr string) (net.Conn, error) {
	return n.dial(ctx, addr, n.isSecure(addr))
}

// dialMember connects to a node that will receive masterauth. It implements
// replication.Options.Dial. In a cluster, the address comes from the topology and may have been
// reused. A standalone node has no identity to compare.
func (n *Node) dialMember(ctx context.Context, addr string) (net.Conn, error) {
	secure := n.Config.TLSReplication()
	if secure && n.Cluster != nil && !n.isSecure(addr) {
		return nil, fmt.Errorf("the primary at %s has no tls-port: set it on all nodes before tls-replication", addr)
	}
	conn, err := n.dial(ctx, addr, secure)
	if err != nil || n.Cluster == nil {
		return conn, err
	}
	if err := wire.PinTo(n.Proof()).Verify(ctx, wire.NewConn(conn)); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// isSecure reports whether addr is the TLS port of a cluster node.
func (n *Node) isSecure(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	return err == nil && slices.ContainsFunc(n.View().Nodes(), func(o *cluster.Node) bool {
		return strconv.Itoa(o.TLSPort) == port && (o.IP == host || o.Hostname == host)
	})
}
