package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/server/config"
)

// handshakeTime is how long a client may take to agree on its keys.
const handshakeTime = 10 * time.Second

// clientTLS is how clients' connections are protected. Certificates are read again when they are
// set and when their files have changed; what can't be read leaves the last ones in place.
type clientTLS struct {
	conf *config.Config
	log  *slog.Logger

	mu     sync.Mutex // guards the rest
	now    *tls.Config
	looked time.Time
	stamps []time.Time // of the files, when they were read
}

// filesEvery is how often the certificates' files are looked at, at most.
const filesEvery = time.Second

// newClientTLS returns nil without a tls-port.
func newClientTLS(conf *config.Config, log *slog.Logger) (*clientTLS, error) {
	if conf.TLSPort() == 0 {
		return nil, nil
	}
	t := &clientTLS{conf: conf, log: log}
	if err := t.load(); err != nil {
		return nil, fmt.Errorf("tls-port: %w", err)
	}
	conf.OnChange([]string{"tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir", "tls-auth-clients",
		"tls-protocols", "tls-ciphers", "tls-ciphersuites", "tls-session-caching"}, func() error {
		t.mu.Lock()
		defer t.mu.Unlock()
		if err := t.load(); err != nil {
			return fmt.Errorf("unable to update the TLS configuration: %w", err)
		}
		return nil
	})
	return t, nil
}

// config is what the next connection is served with.
func (t *clientTLS) config() *tls.Config {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); now.Sub(t.looked) >= filesEvery {
		t.looked = now
		files := t.conf.TLSFiles()
		if stamps := changed(files); !slices.Equal(stamps, t.stamps) {
			if err := t.load(); err != nil {
				t.stamps = stamps // told once
				t.log.Error("the certificates have changed and can't be read; the last ones are used further", "err", err)
			} else {
				t.log.Info("the certificates have changed and are read")
			}
		}
	}
	return t.now
}

func changed(files certs.Files) (stamps []time.Time) {
	for _, name := range files.Names() {
		stamp := time.Time{}
		if info, err := os.Stat(name); err == nil {
			stamp = info.ModTime()
		}
		stamps = append(stamps, stamp)
	}
	return stamps
}

func (t *clientTLS) load() error {
	files := t.conf.TLSFiles()
	stamps := changed(files)
	if files.Cert == "" || files.Key == "" {
		return errors.New("tls-cert-file and tls-key-file must be set")
	}
	own, _, err := files.Pairs()
	if err != nil {
		return err
	}
	rules := t.conf.TLSRules()
	next := &tls.Config{
		Certificates: []tls.Certificate{own}, SessionTicketsDisabled: !rules.Sessions,
		DynamicRecordSizingDisabled: true, // replies are written as a whole
	}
	policy, err := t.conf.TLSPolicy()
	if err != nil {
		return err
	}
	policy.ApplyToServer(next)
	if rules.AuthClients != "no" {
		if files.CACert == "" && files.CADir == "" {
			return errors.New("clients have to show certificates (tls-auth-clients), so tls-ca-cert-file or tls-ca-cert-dir must be set")
		}
		if next.ClientCAs, err = files.Authorities(); err != nil {
			return err
		}
		next.ClientAuth = tls.RequireAndVerifyClientCert
		if rules.AuthClients == "optional" {
			next.ClientAuth = tls.VerifyClientCertIfGiven
		}
	}
	t.now, t.stamps = next, stamps
	return nil
}

// certified returns the user that a client's certificate names, or "" (tls-auth-clients-user).
func (s *Server) certified(state tls.ConnectionState) string {
	if len(state.VerifiedChains) == 0 {
		return ""
	}
	cert := state.PeerCertificates[0]
	switch s.conf.TLSRules().AuthUser {
	case "cn":
		return cert.Subject.CommonName
	case "uri":
		for _, uri := range cert.URIs {
			if user := s.node.Users.Get(uri.String()); user != nil && user.Rights().On {
				return user.Name
			}
		}
	}
	return ""
}

// meet counts a handshake that begins; false when there are too many.
func (s *Server) meet() bool {
	if int(s.meeting.Add(1))+s.node.Clients.Len() > s.conf.MaxClients() {
		s.meeting.Add(-1)
		s.node.Stats.RejectedConnections.Add(1)
		return false
	}
	return true
}

func (s *Server) met() { s.meeting.Add(-1) }
