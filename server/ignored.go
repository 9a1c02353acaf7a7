package server

import "github.com/cairndb/cairn/server/config"

// warnIgnored logs a warning whenever a setting has less effect than it has in Redis. The ignored
// directives of the configuration file are logged by the code that loads it.
func (s *Server) warnIgnored() {
	for _, d := range config.Directives() {
		if d.Flags&config.Ignored == 0 {
			continue
		}
		s.conf.OnChange([]string{d.Name}, func() error {
			s.log.Warn("CONFIG SET changed a directive that has no effect in Cairn", "name", d.Name)
			return nil
		})
	}
	s.warnTLSPolicy()
	s.conf.OnChange([]string{"tls-protocols", "tls-ciphers", "tls-ciphersuites"}, func() error {
		s.warnTLSPolicy()
		return nil
	})
}

func (s *Server) warnTLSPolicy() {
	p, err := s.conf.TLSPolicy()
	if err != nil { // reported by the listener or the connection that needs the policy
		return
	}
	for _, w := range p.Warnings {
		s.log.Warn(w)
	}
	if p.RestrictsTLS13() && s.conf.TLSCluster() {
		s.log.Warn("tls-ciphersuites does not apply to the cluster bus, which may use any suite of TLS 1.3")
	}
}
