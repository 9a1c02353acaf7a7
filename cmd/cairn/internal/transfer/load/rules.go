package load

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/engine/types/series"
)

// A cluster stores the links of a series to other slots, but does not apply them. A link alone does
// not show that a rule is lost, because servers keep the links to deleted series. A rule exists
// only if its two series name each other.

const (
	linkCommand = "CAIRN.TSLINK"

	splitRuleReason = "the source and the destination of a rule must share a hash slot in a cluster"

	// maxRuleBytes limits the memory of splitRules. Beyond it, each link counts as a rule.
	maxRuleBytes = 32 << 20
	ruleOverhead = 128
)

// Rule identifies a compaction rule.
type Rule struct {
	DB           int
	Source, Dest string
}

// String names the rule in a message.
func (r Rule) String() string {
	text := fmt.Sprintf("the compaction rule from %s to %s", quoted(r.Source), quoted(r.Dest))
	if r.DB != 0 {
		text += fmt.Sprintf(" in database %d", r.DB)
	}
	return text
}

// Loss describes the failure of a rule between two slots of a cluster.
func (r Rule) Loss() string { return r.String() + " is left out: " + splitRuleReason }

// splitRules finds the rules whose series are in different slots.
type splitRules struct {
	awaited map[Rule]string // the key that has yet to confirm each link
	linked  map[string]bool // the series of confirmed rules, in any database
	bytes   int
}

func (s *splitRules) observe(db int, name string, args []string) (confirmed []Rule) {
	for _, r := range splitLinks(db, name, args) {
		if s.confirms(r, args[1]) {
			confirmed = append(confirmed, r)
		}
	}
	return confirmed
}

// confirms records that key has a link for r, and reports whether the other series has one too.
func (s *splitRules) confirms(r Rule, key string) bool {
	if s.awaited == nil {
		s.awaited, s.linked = map[Rule]string{}, map[string]bool{}
	}
	switch awaited, known := s.awaited[r]; {
	case known && awaited == key:
		delete(s.awaited, r)
		s.linked[r.Source], s.linked[r.Dest] = true, true
		return true
	case known:
		return false
	case s.bytes > maxRuleBytes:
		return key == r.Source
	case key == r.Source:
		s.awaited[r] = r.Dest
	default:
		s.awaited[r] = r.Source
	}
	s.bytes += len(r.Source) + len(r.Dest) + ruleOverhead
	return false
}

// splitLinks returns the links to other slots that a command stores. It ignores a malformed series,
// which the target rejects.
func splitLinks(db int, name string, args []string) (rules []Rule) {
	var links series.Links
	if name == linkCommand && len(args) == 3 {
		links, _ = series.ParseLinks([]byte(args[2]))
	} else if open := moduleFields(payloadIn(name, args), seriesType); open != nil {
		links, _ = series.SerializedLinks(open())
	} else {
		return nil
	}
	key := strings.Clone(args[1]) // it may share its memory with many values
	if links.Source != nil {
		rules = append(rules, Rule{db, string(links.Source), key})
	}
	for _, r := range links.Rules {
		rules = append(rules, Rule{db, key, string(r.Dest)})
	}
	return slices.DeleteFunc(rules, func(r Rule) bool { return slotOf(r.Source) == slotOf(r.Dest) })
}

// UsesSplitRule reports whether a command may reach a series in another slot through a rule.
func (o *Observer) UsesSplitRule(args []string) bool {
	if o.rules.bytes == 0 {
		return false
	}
	switch strings.ToUpper(args[0]) {
	case "TS.ADD", "TS.MADD", "TS.INCRBY", "TS.DECRBY", "TS.DEL", "TS.CREATERULE", "TS.DELETERULE", "RENAME", "RENAMENX":
		return o.rules.bytes > maxRuleBytes || slices.ContainsFunc(keysOf(args), func(i int) bool { return o.rules.linked[args[i]] })
	}
	return false
}

// observe passes a command to the observer, and reports the rules that the target cannot apply.
func (a *applier) observe(args []string) {
	for _, r := range a.observer.Observe(a.db, args) {
		if a.l.topology.Cluster {
			a.l.loseRule(r)
		}
	}
}

func (l *Loader) loseRule(r Rule) { l.remark(r.Loss(), true) }

// checkAwaitedRules reports the rules whose other series an earlier load has stored in the cluster.
func (a *applier) checkAwaitedRules() error {
	if !a.l.topology.Cluster {
		return nil
	}
	for r, key := range a.observer.rules.awaited {
		info, err := a.l.call(r.DB, slotOf(key), "TS.INFO", key, "CAIRN.LINKS")
		if err != nil {
			return err
		}
		if slices.Contains(splitLinks(r.DB, linkCommand, []string{linkCommand, key, info.Field("links").Text}), r) {
			a.l.loseRule(r)
		}
	}
	return nil
}

// checkRenamedRules reports the rules that end when a key is renamed into another slot.
func (a *applier) checkRenamedRules(from, to string) error {
	v, err := a.l.call(a.db, slotOf(from), "TYPE", from)
	if err != nil || v.Text != seriesType {
		return err
	}
	if v, err = a.must(a.db, "TS.INFO", from); err != nil {
		return err
	}
	links, err := datatype.SeriesLinks(v)
	if links.Source != nil {
		a.l.loseRule(Rule{a.db, string(links.Source), to})
	}
	for _, r := range links.Rules {
		a.l.loseRule(Rule{a.db, to, string(r.Dest)})
	}
	return err
}
