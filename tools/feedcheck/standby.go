package feedcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/durability"
)

const (
	// maxWriterLife is the longest time between two crashes of the standby's writer.
	maxWriterLife = 20 * time.Second
	catchUpLimit  = 2 * time.Minute
)

// Standby is a durability.Check that a standby cluster ends up equal to the cluster. Its writer
// runs during the faults, and crashes now and then.
type Standby struct {
	// Run runs "cairn standby run ADDR STANDBY", and Compare "cairn compare ADDR STANDBY".
	Run, Compare func(ctx context.Context, addr string) error
	// Members has the addresses of the cluster's nodes. Each round updates it.
	Members []string
	Logf    func(format string, args ...any)

	runs int
}

func (s *Standby) String() string { return fmt.Sprintf("standby: %d writers", s.runs) }

// Begin implements durability.Check.
func (s *Standby) Begin(ctx context.Context, _ bool) (stop func() error) {
	return s.keepRunning(ctx, func() time.Duration { return rand.N(maxWriterLife) })
}

func (s *Standby) keepRunning(ctx context.Context, life func() time.Duration) (stop func() error) {
	return repeat(ctx, func(ctx context.Context) {
		limited, cancel := context.WithTimeout(ctx, life())
		defer cancel()
		s.runs++
		addr := s.Members[s.runs%len(s.Members)]
		if err := s.Run(limited, addr); limited.Err() == nil {
			s.Logf("the standby's writer from %s has ended: %v", addr, err)
		}
	})
}

// Verify implements durability.Check.
func (s *Standby) Verify(ctx context.Context, round *durability.Report) error {
	s.Members = round.Members
	stop := s.keepRunning(ctx, func() time.Duration { return catchUpLimit })
	defer func() { _ = stop() }()
	for deadline := time.Now().Add(catchUpLimit); ; {
		err := s.Compare(ctx, s.Members[0])
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || wake.Sleep(ctx, time.Second) != nil {
			return fmt.Errorf("the standby differs from the cluster: %w", err)
		}
	}
}
