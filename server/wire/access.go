package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// Dialer opens a TCP connection. Tests use it to connect over an in-memory network.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// DialTimeout bounds a connection attempt by Dial or Endpoint.Dial.
const DialTimeout = 5 * time.Second

// dial connects to addr ("host:port", or the path of a Unix socket). A nil Dialer uses the
// operating system's network.
func (d Dialer) dial(ctx context.Context, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, "/") {
		return new(net.Dialer).DialContext(ctx, "unix", addr)
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return nil, fmt.Errorf("invalid node address %q: use HOST:PORT, such as 127.0.0.1:6379", addr)
	}
	if d == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	return d(ctx, addr)
}

// Access holds a program's settings for connecting to nodes. The zero value connects in plaintext
// as the default user.
type Access struct {
	TLS    *tls.Config // nil for plaintext
	Dialer Dialer      // nil for the operating system's network
	// User and Password are the credentials for Login.
	User, Password string
	// Source, if set, supplies later values of Password. It is not used once Password has been
	// replaced with another account's.
	Source PasswordSource

	// CACert, Cert and Key name PEM files for endpoints that are given as rediss:// URLs: a CA that
	// is trusted in addition to the system's, and a client certificate with its key.
	CACert, Cert, Key string

	// Pin, if set, restricts the program to one cluster. Dial calls Pin.Verify, and its caller must
	// call Pin.Check after it has logged in. Endpoint.Dial does both.
	Pin *Pin
}

// PasswordSource is a password that can change while a program runs.
type PasswordSource interface {
	// Initial returns the value of Access.Password that stands for this source.
	Initial() string
	// History returns the current password, followed by earlier ones.
	History() []string
	// Login calls auth with these passwords until the node at addr accepts one.
	Login(addr string, auth func(password string) error) error
}

// Rotates reports whether the password comes from Source.
func (a Access) Rotates() bool { return a.Source != nil && a.Password == a.Source.Initial() }

// HasPassword reports whether Login can send a password, now or later.
func (a Access) HasPassword() bool { return a.Password != "" || a.Rotates() }

// Login authenticates a connection; see Conn.Login.
func (a Access) Login(c *Conn) error {
	if !a.Rotates() {
		return c.Login(a.User, a.Password)
	}
	return a.Source.Login(c.RemoteAddr().String(), func(password string) error { return c.Login(a.User, password) })
}

// Dial connects to addr ("host:port", or the path of a Unix socket) without TLS.
func Dial(addr string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), DialTimeout)
	defer cancel()
	return DialContext(ctx, addr)
}

// DialContext is like Dial, with ctx bounding the connection attempt. The connection outlives ctx.
func DialContext(ctx context.Context, addr string) (*Conn, error) { return Access{}.Dial(ctx, addr) }

// Dial connects to a node without authenticating, and verifies that it may receive a password (see
// Pin.Verify). The connection outlives ctx.
func (a Access) Dial(ctx context.Context, addr string) (*Conn, error) {
	conn, err := a.dial(ctx, addr)
	if own := configForHost(a.TLS, addr, err); own != nil {
		a.TLS = own
		conn, err = a.dial(ctx, addr)
	}
	if err != nil {
		return nil, err
	}
	conn.dialed = addr
	if err := a.Pin.Verify(ctx, conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// configForHost returns a copy of conf that expects the host of addr, if err reports that the
// certificate does not match the host name in conf. Otherwise it returns nil. The nodes of a
// cluster may share the first node's certificate, or each have their own.
func configForHost(conf *tls.Config, addr string, err error) *tls.Config {
	host, _, _ := net.SplitHostPort(addr)
	if !errors.As(err, new(x509.HostnameError)) || host == conf.ServerName {
		return nil
	}
	conf = conf.Clone()
	conf.ServerName = host
	return conf
}

func (a Access) dial(ctx context.Context, addr string) (*Conn, error) {
	plain, err := a.Dialer.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if a.TLS == nil {
		c := NewConn(plain)
		c.mayNeedTLS = true
		return c, nil
	}
	conn := tls.Client(plain, withCurrentCAs(a.TLS, a.CACert))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, fmt.Errorf("TLS with %s: %w", plain.RemoteAddr(), err)
	}
	return NewConn(conn), nil
}

// Login authenticates. An empty user means the default user. Without a password, it sends AUTH only
// if commands would otherwise run as another user: a client certificate may already have selected
// the right one, and a server that requires a password rejects the next command anyway.
func (c *Conn) Login(user, password string) (err error) {
	if password == "" {
		if user == "" || user == "default" {
			return nil
		}
		current, err := c.Do("ACL", "WHOAMI")
		if err != nil || current.Text == user || strings.HasPrefix(current.Text, "NOAUTH") {
			return err
		}
	}
	if user != "" {
		_, err = c.Must("AUTH", user, password)
	} else {
		_, err = c.Must("AUTH", password)
	}
	return err
}
