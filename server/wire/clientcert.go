package wire

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"
	"time"
)

// clientCert reads a key pair for each connection, because a migration can outlast a certificate.
type clientCert struct {
	certFile, keyFile string

	mu      sync.Mutex
	current *tls.Certificate
}

// get returns the pair in the files. While they are unusable, expired or not yet valid, it returns
// the previous pair if that is still valid.
func (c *clientCert) get(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	switch {
	case c.current != nil && validNow(c.current.Leaf) && (err != nil || !validNow(next.Leaf)):
	case err != nil:
		return nil, fmt.Errorf("--cert and --cert-key: %w", err)
	default:
		c.current = &next
	}
	return c.current, nil
}

func validNow(c *x509.Certificate) bool {
	now := time.Now()
	return c != nil && !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}
