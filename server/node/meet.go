package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/wire"
)

// If nodes generate their bus secret, CLUSTER MEET first connects to the other node's client port.
// If either node is guarded, this one logs in, and they exchange secrets with CAIRN.BUSSECRET. Only
// an administrator of both nodes can therefore join them.

// Login is a user name and its password.
type Login struct{ User, Password string }

// Meet implements CLUSTER MEET. caller is the client's own login, which is tried after masterauth.
// The result is that of cluster.Cluster.MeetAfter, or nil if no login is needed.
func (n *Node) Meet(ip string, port, busPort int, caller Login) <-chan error {
	if !n.Cluster.GeneratesSecret() {
		n.Cluster.Meet(ip, port, busPort)
		return nil
	}
	m := &meeting{n, net.JoinHostPort(ip, strconv.Itoa(port)), net.JoinHostPort(ip, strconv.Itoa(busPort)), caller}
	return n.Cluster.MeetAfter(ip, busPort, m.prepare)
}

// meeting is one CLUSTER MEET.
type meeting struct {
	n       *Node
	addr    string
	busAddr string
	caller  Login
}

func (m *meeting) reject(format string, args ...any) error {
	return fmt.Errorf("%w: %s %s", cluster.ErrNotAdmitted, m.addr, fmt.Sprintf(format, args...))
}

// prepare returns nil if the nodes may meet on the bus.
func (m *meeting) prepare(ctx context.Context) error {
	own, _ := m.n.Cluster.BusState()
	p, info, err := m.connect(ctx)
	if err != nil {
		if own == cluster.BusOpen {
			return nil // an open bus does not need the client port
		}
		return err
	}
	defer p.Close()
	if !deniesAccess(info.Text) {
		open := busState(info) == "" || busState(info) == cluster.BusOpen
		if anonymous := wire.Fields(info.Text)["cluster_bus_nopass"] != ""; (open || anonymous) && m.n.Users.Restricted() {
			return m.reject("needs no password, unlike this node: give it the cluster's password first")
		}
		if open && own == cluster.BusOpen {
			return nil
		}
	}
	return m.exchangeAfterLogin(ctx, p)
}

// connect returns the reply to CLUSTER INFO without a login. The port may be a TLS port.
func (m *meeting) connect(ctx context.Context) (p *peer, info wire.Value, err error) {
	for _, secure := range []bool{false, true} {
		if secure && m.n.Config.TLSPort() == 0 {
			break
		}
		var conn net.Conn
		if conn, err = m.n.dial(ctx, m.addr, secure); err != nil {
			break
		}
		p = &peer{Conn: wire.NewConn(conn), addr: m.addr}
		p.stop = p.CloseOnDone(ctx)
		if info, err = p.Do("CLUSTER", "INFO"); err == nil {
			return p, info, nil
		}
		p.Close()
	}
	return nil, info, err
}

func busState(info wire.Value) cluster.BusState {
	return cluster.BusState(wire.Fields(info.Text)["cluster_bus"])
}

func deniesAccess(reply string) bool {
	return strings.HasPrefix(reply, "NOAUTH") || strings.HasPrefix(reply, "NOPERM") || strings.HasPrefix(reply, "WRONGPASS")
}

// logins returns the logins to try, in order. The first sends no password.
func (m *meeting) logins() []Login {
	all := []Login{{}}
	for _, password := range m.n.Config.SecretHistory("masterauth") {
		if password != "" {
			all = append(all, Login{m.n.Config.MasterUser(), password})
		}
	}
	if m.caller.Password != "" {
		all = append(all, m.caller)
	}
	return all
}

// deniedError is a reply after which another login may succeed.
type deniedError string

func (e deniedError) Error() string { return string(e) }

func (m *meeting) exchangeAfterLogin(ctx context.Context, p *peer) (err error) {
	for _, login := range m.logins() {
		err = m.exchange(ctx, p, login)
		if _, denied := errors.AsType[deniedError](err); !denied {
			return err
		}
	}
	return m.reject("admits only nodes that can log in to it as an administrator: give this node the cluster's password and masterauth, "+
		"and its cluster-bus-secret if it has one. The reply was: %v", err)
}

// exchange logs in, and exchanges the secrets unless the other node cannot use them.
func (m *meeting) exchange(ctx context.Context, p *peer, login Login) (err error) {
	switch {
	case login.Password == "":
	case login.User == "":
		_, err = m.call(p, "AUTH", login.Password)
	default:
		_, err = m.call(p, "AUTH", login.User, login.Password)
	}
	if err != nil {
		return err
	}
	info, err := m.call(p, "CLUSTER", "INFO")
	if err != nil {
		return err
	}
	c := m.n.Cluster
	group, _, _ := c.GroupStatus()
	switch state, id := busState(info), wire.Fields(info.Text)["cluster_id"]; {
	case id != "" && group.Cluster != "" && id != string(group.Cluster):
		return m.reject("belongs to another cluster: its cluster ID is %s, and this node's is %s", id, group.Cluster)
	case state == "" && c.NeedsSecret():
		return m.reject("runs a release that cannot receive the generated bus secret: upgrade it")
	case state == cluster.BusConfigured && c.RejectedBy(ctx, m.busAddr): // its secret may be the generated one
		return m.reject("uses cluster-bus-secret or tls-cluster, unlike this node: restart this node with the same settings")
	case state == "" || state == cluster.BusConfigured:
		return nil
	}
	request := []string{"CAIRN.BUSSECRET", c.OfferSecrets()}
	if !m.n.Users.Restricted() {
		request = append(request, "NOPASS")
	}
	answer, err := m.call(p, request...)
	if err != nil {
		return err
	}
	if _, err := c.AdmitSecrets(answer.Text); err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrNotAdmitted, err)
	}
	return nil
}

func (m *meeting) call(p *peer, args ...string) (wire.Value, error) {
	v, err := p.Do(args...)
	switch {
	case err != nil || !v.IsError():
		return v, err
	case deniesAccess(v.Text) || args[0] == "AUTH":
		return v, deniedError(v.Text)
	case strings.HasPrefix(v.Text, "ERR") || strings.HasPrefix(v.Text, "DENIED"):
		return v, m.reject("has replied: %s", v.Text)
	}
	return v, v.Err() // BUSY and LOADING pass
}
