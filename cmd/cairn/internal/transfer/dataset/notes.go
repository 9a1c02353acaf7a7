package dataset

import (
	"fmt"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
)

// notes reports how a file was interpreted, and what cannot be read exactly.
type notes struct {
	add    func(text string)
	policy *loss.Policy
	seen   map[string]bool
}

func newNotes(o Options) *notes { return &notes{o.Note, o.Loss, map[string]bool{}} }

func (n *notes) addf(format string, args ...any) { n.add(fmt.Sprintf(format, args...)) }

// first reports whether a topic comes up for the first time.
func (n *notes) first(topic string) bool {
	if n.seen[topic] {
		return false
	}
	n.seen[topic] = true
	return true
}

// lose fails unless the user has accepted losses. Only the first loss of each topic is reported.
func (n *notes) lose(topic, format string, args ...any) error {
	if n.policy.Accepts(loss.Partial) && !n.first(topic) {
		return nil
	}
	return n.policy.Check(loss.Partial, format, args...)
}
