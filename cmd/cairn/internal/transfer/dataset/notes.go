package dataset

import "fmt"

// notes reports how a file was interpreted.
type notes struct {
	add  func(text string)
	seen map[string]bool
}

func newNotes(add func(string)) *notes { return &notes{add, map[string]bool{}} }

func (n *notes) addf(format string, args ...any) { n.add(fmt.Sprintf(format, args...)) }

// first reports whether a topic comes up for the first time.
func (n *notes) first(topic string) bool {
	if n.seen[topic] {
		return false
	}
	n.seen[topic] = true
	return true
}
