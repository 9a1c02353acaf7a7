package progress

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// A Status displays a changing status: on a single updated line in a terminal, and otherwise as
// periodic lines.
type Status struct {
	out      io.Writer
	terminal bool

	mu          sync.Mutex
	state       string
	lastPrinted time.Time
}

// NewStatus returns an empty status.
func NewStatus(out io.Writer) *Status {
	f, ok := out.(*os.File)
	return &Status{out: out, lastPrinted: time.Now(), terminal: ok && term.IsTerminal(int(f.Fd()))}
}

// Printf prints a line above the status.
func (s *Status) Printf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.terminal {
		fmt.Fprint(s.out, "\r\x1b[K")
	}
	fmt.Fprintf(s.out, format+"\n", args...)
	if s.terminal {
		fmt.Fprint(s.out, s.state)
	} else { // so that the next state is printed, and the last line is always the current state
		s.state, s.lastPrinted = "", time.Time{}
	}
}

// Set updates the status. If now is set, it is printed immediately even without a terminal.
func (s *Status) Set(state string, now bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.terminal:
		fmt.Fprint(s.out, "\r\x1b[K"+state)
	case state != s.state && (now || time.Since(s.lastPrinted) >= lineInterval):
		s.lastPrinted = time.Now()
		fmt.Fprintln(s.out, state)
	default:
		return
	}
	s.state = state
}

// End leaves the last status on the screen.
func (s *Status) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.terminal && s.state != "" {
		fmt.Fprintln(s.out)
	}
	s.state = ""
}
