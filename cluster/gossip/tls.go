package gossip

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster/certs"
)

// TLS secures a bus with mutual TLS. As on Redis's cluster bus, both ends of a connection present a
// certificate from a CA that the other trusts. Host names are not verified, because addresses may
// change.
type TLS struct {
	files   atomic.Pointer[certs.Files]
	configs certs.Reloader[tlsConfigs]
}

type tlsConfigs struct{ server, client *tls.Config }

// LoadTLS reads the files. New connections use their current contents from then on.
func LoadTLS(f certs.Files) (*TLS, error) {
	t := &TLS{configs: certs.Reloader[tlsConfigs]{Name: "cluster bus", Load: loadTLSConfigs}}
	return t, t.Reload(f)
}

// Reload switches to other files. After an error the previous ones stay in use. Open connections
// are not affected.
func (t *TLS) Reload(f certs.Files) error {
	err := t.configs.Reload(f)
	if err == nil {
		t.files.Store(&f)
	}
	return err
}

func (t *TLS) current() tlsConfigs {
	configs, _ := t.configs.Get(*t.files.Load()) // cannot fail after LoadTLS
	return configs
}

func loadTLSConfigs(f certs.Files) (none tlsConfigs, err error) {
	if f.Cert == "" || f.Key == "" {
		return none, errors.New("tls-cert-file and tls-key-file must be set")
	}
	if f.CACert == "" && f.CADir == "" {
		return none, errors.New("tls-ca-cert-file or tls-ca-cert-dir must be set")
	}
	serverCert, clientCert, err := f.Pairs()
	if err != nil {
		return none, err
	}
	authorities, err := f.Authorities()
	if err != nil {
		return none, err
	}
	client := certs.ClientConfig(authorities, clientCert)
	client.MinVersion = tls.VersionTLS13
	return tlsConfigs{
		server: &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{serverCert},
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authorities,
		},
		client: client,
	}, nil
}

// serve and connect perform the server and client TLS handshake on a connection that has a
// deadline. If t is nil, they return the connection unchanged.

func (t *TLS) serve(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t == nil {
		return raw, nil
	}
	conn := tls.Server(raw, t.current().server)
	return conn, conn.HandshakeContext(ctx)
}

func (t *TLS) connect(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t == nil {
		return raw, nil
	}
	conn := tls.Client(raw, t.current().client)
	return conn, conn.HandshakeContext(ctx)
}

const bindingLabel = "EXPERIMENTAL-cairn-bus" // RFC 5705, section 4

// binding returns the TLS channel binding, which ties the proof of the secret to this connection.
func binding(conn net.Conn) ([]byte, error) {
	t, ok := conn.(*tls.Conn)
	if !ok {
		return nil, nil
	}
	s := t.ConnectionState()
	return s.ExportKeyingMaterial(bindingLabel, nil, 32)
}
