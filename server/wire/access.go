package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
)

// Access is how a program reaches nodes.
type Access struct {
	TLS  *tls.Config // nil for plain text
	User string      // whose password Login is given, "" for the default user

	// CACert, Cert and Key name PEM files for endpoints that are given as rediss:// URLs: a CA that
	// is trusted in addition to the system's, and a client certificate with its key.
	CACert, Cert, Key string
}

// access is set before the first connection.
var access Access

// SetAccess says how Dial and Login reach nodes from now on: for a program's command line. It is
// called before anything is dialled.
func SetAccess(a Access) { access = a }

// secured begins TLS if that is wanted.
func secured(ctx context.Context, plain net.Conn) (net.Conn, error) {
	if access.TLS == nil {
		return plain, nil
	}
	conn := tls.Client(plain, access.TLS)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, fmt.Errorf("TLS with %s: %w", plain.RemoteAddr(), err)
	}
	return conn, nil
}

// Login sends AUTH if there is a password.
func (c *Conn) Login(password string) error { return c.LoginAs(access.User, password) }

// LoginAs is Login for a user of its own, "" for that of the command line.
func (c *Conn) LoginAs(user, password string) (err error) {
	user = cmp.Or(user, access.User)
	switch {
	case password == "":
	case user != "":
		_, err = c.Must("AUTH", user, password)
	default:
		_, err = c.Must("AUTH", password)
	}
	return err
}
