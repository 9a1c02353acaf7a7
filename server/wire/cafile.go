package wire

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"sync"
)

// caFiles maps a path to its *caFile. Access and Endpoint are copied freely, so they cannot hold
// this state.
var caFiles sync.Map

// caFile reads a file of CAs for each connection, because a program can outlast a CA.
type caFile struct {
	path string

	mu    sync.Mutex
	certs []*x509.Certificate
	pool  *x509.CertPool // certs and the system's CAs
}

func caFileAt(path string) *caFile {
	f, _ := caFiles.LoadOrStore(path, &caFile{path: path})
	return f.(*caFile)
}

// get returns the system's CAs and those in the file. While the file is unusable, or has only CAs
// that are expired or not yet valid, it returns the previous ones if any of them is still valid.
func (f *caFile) get() (*x509.CertPool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next, err := readCertificates(f.path)
	switch {
	case slices.ContainsFunc(f.certs, validNow) && !slices.ContainsFunc(next, validNow):
	case err != nil:
		return nil, err
	default:
		if f.pool, err = x509.SystemCertPool(); err != nil {
			f.pool = x509.NewCertPool()
		}
		for _, c := range next {
			f.pool.AddCert(c)
		}
		f.certs = next
	}
	return f.pool, nil
}

// readCertificates skips invalid blocks, as CertPool.AppendCertsFromPEM does.
func readCertificates(path string) (certs []*x509.Certificate, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			certs = append(certs, c)
		}
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}

// withCurrentCAs updates a configuration from urlTLS with the CAs that are now in effect.
func withCurrentCAs(conf *tls.Config, file string) *tls.Config {
	if conf.RootCAs == nil || file == "" {
		return conf
	}
	if pool, err := caFileAt(file).get(); err == nil {
		conf = conf.Clone()
		conf.RootCAs = pool
	}
	return conf
}
