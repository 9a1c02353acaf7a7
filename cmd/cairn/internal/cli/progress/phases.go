package progress

import "io"

// Phases displays consecutive phases of an operation whose progress the engine reports in bytes.
type Phases struct {
	out     io.Writer
	label   string
	current *Bar
}

// NewPhases returns a display that prints nothing until the first Set.
func NewPhases(out io.Writer) *Phases { return &Phases{out: out} }

// Set updates the current phase. A new label ends that phase and starts the next.
func (p *Phases) Set(label string, done, total uint64) {
	if p.current == nil || label != p.label {
		p.End()
		p.label, p.current = label, NewBar(p.out, label, "MiB", int64(total>>20))
	}
	p.current.Set(int64(done >> 20))
}

// End ends the current phase, if any.
func (p *Phases) End() {
	if p.current != nil {
		p.current.End()
	}
}
