// Package certs reads the certificates and keys with which nodes and clients know each other.
package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/youmark/pkcs8"
)

// Files name PEM files; the fields are Redis's tls-* directives.
type Files struct {
	Cert, Key, KeyPass string
	// ClientCert and ClientKey are shown to the nodes that this one connects to; empty for Cert and
	// Key.
	ClientCert, ClientKey, ClientKeyPass string
	// CACert and CADir hold the authorities that the peers' certificates must come from.
	CACert, CADir string
}

// Names are the files that are set.
func (f *Files) Names() (names []string) {
	for _, name := range []string{f.Cert, f.Key, f.ClientCert, f.ClientKey, f.CACert, f.CADir} {
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}

// Pairs returns this node's certificate, and the one that it shows when it connects to others.
func (f *Files) Pairs() (own, shown tls.Certificate, err error) {
	if own, err = loadPair(f.Cert, f.Key, f.KeyPass); err != nil {
		return own, own, err
	}
	if f.ClientCert == "" && f.ClientKey == "" {
		return own, own, nil
	}
	shown, err = loadPair(f.ClientCert, f.ClientKey, f.ClientKeyPass)
	return own, shown, err
}

// Client returns how this node connects to others, by what the files say: see ClientConfig.
func (f *Files) Client() (*tls.Config, error) {
	var shown []tls.Certificate
	if f.Cert != "" || f.ClientCert != "" {
		_, pair, err := f.Pairs()
		if err != nil {
			return nil, err
		}
		shown = []tls.Certificate{pair}
	}
	authorities, err := f.Authorities()
	if err != nil {
		return nil, err
	}
	return ClientConfig(authorities, shown...), nil
}

// ClientConfig has a client show its certificate, and ask for one of the authorities. Names are not
// compared with addresses, which may change.
func ClientConfig(authorities *x509.CertPool, shown ...tls.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: shown,
		// The chain is verified below; only the host name, which the standard verification wants,
		// is not.
		InsecureSkipVerify: true,
		VerifyConnection:   verifyServer(authorities),
	}
}

func verifyServer(authorities *x509.CertPool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		o := x509.VerifyOptions{Roots: authorities, Intermediates: x509.NewCertPool()}
		for _, c := range s.PeerCertificates[1:] {
			o.Intermediates.AddCert(c)
		}
		_, err := s.PeerCertificates[0].Verify(o)
		return err
	}
}

// maxPEM bounds a file that is read, in bytes.
const maxPEM = 4 << 20

func readPEM(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxPEM+1))
	if err == nil && len(b) > maxPEM {
		err = fmt.Errorf("%s is too large for a PEM file", path)
	}
	return b, err
}

func loadPair(certFile, keyFile, pass string) (pair tls.Certificate, err error) {
	cert, err := readPEM(certFile)
	if err != nil {
		return pair, err
	}
	key, err := readPEM(keyFile)
	if err == nil {
		key, err = decrypt(key, pass)
	}
	if err == nil {
		pair, err = tls.X509KeyPair(cert, key)
	}
	if err != nil {
		err = fmt.Errorf("%s, %s: %w", certFile, keyFile, err)
	}
	return pair, err
}

var errPassphrase = errors.New("the key needs a passphrase: give it with tls-key-file-pass or tls-client-key-file-pass")

// decrypt returns a PEM file whose key is in clear, if it has one with a passphrase in the form of
// PKCS #8 or in OpenSSL's older one.
func decrypt(file []byte, pass string) ([]byte, error) {
	for rest := file; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		switch {
		case block == nil:
			return file, nil
		case block.Type != "ENCRYPTED PRIVATE KEY" && block.Headers["DEK-Info"] == "":
			continue
		case pass == "":
			return nil, errPassphrase
		}
		if block.Type != "ENCRYPTED PRIVATE KEY" {
			//lint:ignore SA1019 it is weak, but people have such files
			der, err := x509.DecryptPEMBlock(block, []byte(pass))
			if err == nil && !isDER(der) { // one wrong passphrase in 256 gets the padding right
				err = x509.IncorrectPasswordError
			}
			if err != nil {
				return nil, fmt.Errorf("the key's passphrase is wrong: %w", err)
			}
			return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), nil
		}
		key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(pass))
		if err != nil {
			return nil, fmt.Errorf("the key's passphrase is wrong: %w", err)
		}
		der, err := x509.MarshalPKCS8PrivateKey(key)
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
	}
}

// isDER reports whether b is one ASN.1 sequence, as every key is.
func isDER(b []byte) bool {
	rest, err := asn1.Unmarshal(b, new([]asn1.RawValue))
	return err == nil && len(rest) == 0
}

// Authorities returns every certificate of CACert, and of all files in CADir.
func (f *Files) Authorities() (*x509.CertPool, error) {
	file, dir := f.CACert, f.CADir
	pool, found := x509.NewCertPool(), false
	if file != "" {
		b, err := readPEM(file)
		if err != nil {
			return nil, err
		}
		if found = pool.AppendCertsFromPEM(b); !found {
			return nil, fmt.Errorf("%s holds no certificate", file)
		}
	}
	if dir == "" {
		return pool, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if b, err := readPEM(filepath.Join(dir, e.Name())); err == nil {
			found = pool.AppendCertsFromPEM(b) || found
		}
	}
	if !found {
		return nil, fmt.Errorf("%s holds no certificate", dir)
	}
	return pool, nil
}
