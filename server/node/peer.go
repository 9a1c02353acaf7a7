package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/server/wire"
)

// peer is a client connection to another node.
type peer struct {
	*wire.Conn
	addr string
	stop func() bool
}

// errPeerRejected indicates that the other node replied with an error.
var errPeerRejected = errors.New("request rejected by the node")

// dialPeer connects to another node and authenticates as a replica would (masteruser, masterauth).
// The connection is closed when ctx is canceled.
func (n *Node) dialPeer(ctx context.Context, addr string) (*peer, error) {
	plain, err := n.dialMember(ctx, addr)
	if err != nil {
		return nil, err
	}
	p := &peer{Conn: wire.NewConn(plain), addr: addr}
	p.stop = p.CloseOnDone(ctx)
	if err := n.loginToPeer(plain.RemoteAddr().String(), func(password string) error { return p.auth(n.Config.MasterUser(), password) }); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// loginToPeer calls auth with masterauth, or with an earlier value if the node at addr needs that.
func (n *Node) loginToPeer(addr string, auth func(password string) error) error {
	return n.peerLogins.Login(addr, n.Config.SecretHistory("masterauth"), auth)
}

func (p *peer) auth(user, password string) (err error) {
	switch {
	case password == "":
	case user == "":
		_, err = p.call("AUTH", password)
	default:
		_, err = p.call("AUTH", user, password)
	}
	return err
}

// call sends a request and returns its reply. An error reply is returned as errPeerRejected.
func (p *peer) call(args ...string) (wire.Value, error) {
	answer, err := p.Do(args...)
	if err == nil && answer.IsError() {
		err = fmt.Errorf("%w at %s: %s", errPeerRejected, p.addr, answer.Text)
	}
	return answer, err
}

// Close closes the connection.
func (p *peer) Close() {
	p.stop()
	_ = p.Conn.Close()
}
