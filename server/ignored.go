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
	warnBus := func() error {
		if p, err := s.conf.TLSPolicy(); err == nil && p.RestrictsTLS13() && s.conf.TLSCluster() {
			s.log.Warn("tls-ciphersuites does not apply to the cluster bus, which may use any suite of TLS 1.3")
		}
		return nil
	}
	_ = warnBus()
	s.conf.OnChange([]string{"tls-ciphersuites"}, warnBus)
}
