package logging

import (
	"log/syslog"
	"strings"
	"time"
)

const (
	// syslogBacklog is how many lines may wait for the syslog daemon. Further lines are dropped, so
	// that a stalled daemon never blocks the node.
	syslogBacklog = 1024
	// syslogFlushTimeout bounds the wait for the last lines at exit.
	syslogFlushTimeout = time.Second
)

var syslogFacilities = map[string]syslog.Priority{
	"user": syslog.LOG_USER, "local0": syslog.LOG_LOCAL0, "local1": syslog.LOG_LOCAL1,
	"local2": syslog.LOG_LOCAL2, "local3": syslog.LOG_LOCAL3, "local4": syslog.LOG_LOCAL4,
	"local5": syslog.LOG_LOCAL5, "local6": syslog.LOG_LOCAL6, "local7": syslog.LOG_LOCAL7,
}

// syslogWriter forwards the lines of the server's log to syslog.
type syslogWriter struct {
	dial       func() (*syslog.Writer, error)
	lines      chan string
	stop, done chan struct{}
}

// newSyslogWriter connects to a Unix datagram socket, or to the system's if socket is empty. The
// writer is usable even after an error: it connects again for each line.
func newSyslogWriter(socket, ident, facility string) (*syslogWriter, error) {
	network := ""
	if socket != "" {
		network = "unixgram"
	}
	s := &syslogWriter{
		dial:  func() (*syslog.Writer, error) { return syslog.Dial(network, socket, syslogFacilities[facility], ident) },
		lines: make(chan string, syslogBacklog), stop: make(chan struct{}), done: make(chan struct{}),
	}
	conn, err := s.dial()
	go s.forward(conn)
	return s, err
}

// Write queues one line of the log. It never blocks or fails.
func (s *syslogWriter) Write(line []byte) (int, error) {
	select {
	case s.lines <- string(line):
	default:
	}
	return len(line), nil
}

func (s *syslogWriter) forward(conn *syslog.Writer) {
	defer close(s.done)
	for {
		select {
		case line := <-s.lines:
			if conn == nil {
				conn, _ = s.dial()
			}
			if conn != nil {
				_ = sendSyslog(conn, line) // the regular log still has the line
			}
		case <-s.stop:
			if len(s.lines) > 0 {
				continue
			}
			if conn != nil {
				_ = conn.Close()
			}
			return
		}
	}
}

// sendSyslog sends a line without its time and level, which syslog has fields for.
func sendSyslog(conn *syslog.Writer, line string) error {
	_, rest, _ := strings.Cut(line, " level=")
	level, message, _ := strings.Cut(rest, " ")
	switch level {
	case "debug":
		return conn.Debug(message)
	case "verbose":
		return conn.Info(message)
	case "notice":
		return conn.Notice(message)
	case "warning":
		return conn.Warning(message)
	}
	return conn.Err(message)
}

func (s *syslogWriter) close() {
	close(s.stop)
	select {
	case <-s.done:
	case <-time.After(syslogFlushTimeout):
	}
}
