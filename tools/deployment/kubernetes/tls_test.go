//go:build deployment && linux

package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// setCertificate stores a new certificate and the trusted CAs in the Secret "tls". It returns a
// function that gives a client the same certificate and CAs.
func (r *release) setCertificate(issuer *testnode.Authority, trusted ...*testnode.Authority) func(*wire.Endpoint) {
	t := r.t
	t.Helper()
	certFile, keyFile, err := issuer.Certify(r.name, r.ns.DNSName(r.name), r.ns.DNSName("*."+r.name+"-nodes"))
	must(t, err)
	bundle := ""
	for _, ca := range trusted {
		bundle += readFile(t, ca.File)
	}
	r.ns.SetSecret("tls", map[string]string{"tls.crt": readFile(t, certFile), "tls.key": readFile(t, keyFile), "ca.crt": bundle})
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	must(t, err)
	config := &tls.Config{ServerName: r.ns.DNSName(r.name), Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(bundle))
	return func(e *wire.Endpoint) { e.TLS = config }
}

func TestInstallWithTLSAndChangeCA(t *testing.T) {
	r := newRelease(t, newNamespace(t), "db")
	oldCA, newCA := testnode.NewAuthority(t), testnode.NewAuthority(t)
	r.reconfigureClients(r.setCertificate(oldCA, oldCA))
	r.install(shape{1, 2}, "tls.secretName=tls")
	w := r.startWriter()

	r.awaitAccepted(r.setCertificate(oldCA, oldCA, newCA))
	w.checkOnline("trusting both CAs")
	old := r.client.Load()
	r.awaitAccepted(r.setCertificate(newCA, oldCA, newCA))
	w.checkOnline("certificate from the new CA")
	r.awaitAccepted(r.setCertificate(newCA, newCA))
	r.awaitRetired(old)
	w.checkOnline("trusting only the new CA")

	// Only new connections show whether the nodes and the reconciler use the new files.
	r.restart()
	w.checkOnline("rolling restart")
}

func TestEnableTLS(t *testing.T) {
	r, w := deploy(t, shape{1, 2})
	ca, plaintext := testnode.NewAuthority(t), r.client.Load()
	useTLS := r.setCertificate(ca, ca)
	r.wantRejected("tls.secretName=tls", "tls.migration")

	for _, phase := range []string{"listen", "prefer"} {
		r.upgrade("tls.secretName=tls", "tls.migration="+phase)
		r.awaitRollout()
		w.checkOnline(phase)
	}
	r.awaitAccepted(func(e *wire.Endpoint) {
		useTLS(e)
		e.Addr = net.JoinHostPort(r.ns.DNSName(r.name), "6380")
	})
	r.upgrade("tls.migration=require")
	r.awaitShape(shape{1, 2})
	r.awaitRetired(plaintext)
	w.checkOnline("require")
}
