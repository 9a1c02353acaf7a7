package admin

import "encoding/json"

// MarshalJSON lists the plan's migrations, its warnings, and the problems that prevent it. A load
// is in the unit that "by" names.
func (p *Plan) MarshalJSON() ([]byte, error) {
	type move struct {
		From  string `json:"from"`
		To    string `json:"to"`
		Slots int    `json:"slots"`
		Load  int64  `json:"load"`
	}
	moves := []move{}
	for _, m := range p.moves {
		moves = append(moves, move{m.from.addr, m.to.addr, len(m.slots), m.load})
	}
	return json.Marshal(map[string]any{
		"by": p.unit, "slots": p.slots, "moves": moves, "before": p.before, "after": p.after,
		"note": p.note, "warnings": append([]string{}, p.warnings...),
		"problems": append(append([]string{}, p.unavailable...), p.losses...),
	})
}
