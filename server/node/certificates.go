package node

import (
	"crypto/tls"

	"github.com/cairndb/cairn/cluster/certs"
)

// certificates tracks the node's TLS files for outgoing connections and for INFO.
type certificates struct {
	client   certs.Reloader[*tls.Config]
	expiries certs.Reloader[[]certs.Expiry]
}

func (n *Node) newCertificates() {
	n.certificates = &certificates{
		client:   certs.Reloader[*tls.Config]{Name: "outgoing connections", Load: certs.Files.LoadClient, Log: n.Logger},
		expiries: certs.Reloader[[]certs.Expiry]{Load: certs.Files.Expiries},
	}
	// Load the files now, so that there is a fallback if the first use finds a half-written file.
	if n.usesTLS() {
		_, _ = n.certificates.client.Get(n.Config.TLSFiles())
		_, _ = n.CertificateExpiries()
	}
}

func (n *Node) usesTLS() bool {
	return n.Config.TLSPort() != 0 || n.Config.TLSCluster() || n.Config.TLSReplication()
}

// CertificateExpiries returns the expiry times of the certificates in use, or nothing without TLS.
// An error means that the current files are unusable. The result then describes the previously
// loaded ones.
func (n *Node) CertificateExpiries() ([]certs.Expiry, error) {
	if !n.usesTLS() {
		return nil, nil
	}
	all, _ := n.certificates.expiries.Get(n.Config.TLSFiles())
	return all, n.certificates.expiries.Err()
}
