package series

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// A rule is in effect only while both ends agree: the source has a rule that names the destination,
// and the destination names the source. Deleting, expiring, evicting or overwriting either end
// therefore ends the rule without any write to the other. The other end keeps its link until its
// rules next change or a purge removes it, so that the two ends can be loaded or migrated in any
// order.

// maxLinkBytes limits the stored size of the links, which every append rewrites.
const maxLinkBytes = 64 << 10

// Errors of CreateRule and DeleteRule.
var (
	ErrSourceIsCompaction = errors.New("series: the source is the destination of a rule")
	ErrDestHasSource      = errors.New("series: the destination already has a source")
	ErrDestHasRules       = errors.New("series: the destination has rules")
	ErrNoRule             = errors.New("series: no such rule")
)

// Rule is a compaction rule. It aggregates the samples of one series into another series.
type Rule struct {
	Dest       []byte
	Aggregator chunk.Aggregator
	chunk.Grid
	// since excludes the samples that predate the rule from its open bucket.
	since int64
	carry *carry // or nil
}

// Links holds a series' references to other series: its source and its compaction rules.
type Links struct {
	// Source is the key of the source series, or nil if there is none. An empty key is valid.
	Source []byte
	Rules  []Rule
}

// encode returns the stored form of the links. It prefixes the source with a zero byte, to
// distinguish an empty key name from no source.
func (l *Links) encode() (stored []byte) {
	switch {
	case l.Source != nil:
		stored = chunk.AppendBytes(nil, append([]byte{0}, l.Source...))
	case len(l.Rules) > 0:
		stored = chunk.AppendBytes(nil, nil)
	}
	for _, r := range l.Rules {
		if stored = r.encode(stored); r.carry != nil {
			r.Dest, r.since = append([]byte(carryPrefix), r.Carry()...), math.MaxInt64
			stored = r.encode(stored)
		}
	}
	return stored
}

func (r Rule) encode(dst []byte) []byte {
	dst = chunk.AppendBytes(dst, r.Dest)
	for _, n := range [...]int64{int64(r.Aggregator), r.Duration, r.Align, r.since} {
		dst = chunk.AppendInt(dst, n)
	}
	return dst
}

// decodeLinks decodes stored links. The key names in l alias stored. If ok is false, l is empty.
func decodeLinks(stored []byte) (l Links, ok bool) {
	if len(stored) == 0 {
		return l, true
	}
	f := chunk.Fields{Rest: stored}
	if source := f.Bytes(); len(source) > 0 {
		l.Source = source[1:]
	}
	for len(f.Rest) > 0 {
		dest, aggregator := f.Bytes(), f.Int()
		r := Rule{dest, chunk.Aggregator(aggregator), chunk.Grid{Duration: f.Int(), Align: f.Int()}, f.Int(), nil}
		if aggregator < int64(chunk.Min) || aggregator > int64(chunk.CountAll) || r.Duration == 0 {
			return Links{}, false
		}
		if !l.attachCarry(&r) {
			l.Rules = append(l.Rules, r)
		}
	}
	if f.Err != nil {
		return Links{}, false
	}
	return l, true
}

// decodedLinks returns the stored links, including those that are not in effect. It returns no
// links if they are malformed; Verify reports that case.
func (s *state) decodedLinks() Links {
	l, _ := decodeLinks(s.links)
	return l
}

func (s *Series) setLinks(l Links) error {
	stored := l.encode()
	if len(stored) > maxLinkBytes {
		return ErrLinksTooLarge
	}
	s.links = stored
	return nil
}

// RestoreLinks replaces the links with the result of Links.Stored, without changing the series that
// they refer to. It returns types.ErrRDBFormat if stored is malformed.
func (s *Series) RestoreLinks(stored []byte) error {
	if len(stored) > maxLinkBytes {
		return ErrLinksTooLarge
	}
	l, ok := decodeLinks(stored)
	if !ok {
		return types.ErrRDBFormat
	}
	s.markDirty()
	return s.setLinks(l)
}

func (l *Links) ruleFor(dest []byte) int {
	return slices.IndexFunc(l.Rules, func(r Rule) bool { return bytes.Equal(r.Dest, dest) })
}

// follow opens another series, or returns nil if there is none with that name.
func (s *Series) follow(name []byte) (*Series, error) {
	if s.resolve == nil || bytes.Equal(name, s.key.Name) {
		return nil, nil
	}
	k, ok, err := s.resolve(s.key, name)
	if !ok {
		return nil, err
	}
	other, err := Open(s.txn, k, s.resolve)
	if errors.Is(err, types.ErrNoKey) || errors.Is(err, types.ErrWrongType) {
		return nil, nil
	}
	return other, err
}

func (s *Series) hasSource(name []byte) bool {
	source := s.decodedLinks().Source
	return source != nil && bytes.Equal(source, name)
}

// dest returns the destination of a rule, or nil if the rule is not in effect.
func (s *Series) dest(r *Rule) (*Series, error) {
	d, err := s.follow(r.Dest)
	if d == nil || !d.hasSource(s.key.Name) {
		return nil, err
	}
	return d, nil
}

// source returns the source series of s and its rule for s, or nil if no such rule is in effect.
func (s *Series) source() (*Series, *Rule, error) {
	name := s.decodedLinks().Source
	if name == nil {
		return nil, nil, nil
	}
	source, err := s.follow(name)
	if source == nil {
		return nil, nil, err
	}
	l := source.decodedLinks()
	if i := l.ruleFor(s.key.Name); i >= 0 {
		return source, &l.Rules[i], nil
	}
	return nil, nil, nil
}

// Links returns the links that are in effect.
func (s *Series) Links() (l Links, err error) {
	source, _, err := s.source()
	if err != nil {
		return l, err
	}
	if source != nil {
		l.Source = source.key.Name
	}
	for _, r := range s.decodedLinks().Rules {
		d, err := s.dest(&r)
		if err != nil {
			return l, err
		}
		if d != nil {
			l.Rules = append(l.Rules, r)
		}
	}
	return l, nil
}

// CreateRule adds a rule that aggregates future samples into dest, which must be another series. It
// saves both series. Rules cannot be chained.
func (s *Series) CreateRule(dest *Series, a chunk.Aggregator, g chunk.Grid) error {
	own, err := s.Links()
	if err != nil {
		return err
	}
	switch other, err := dest.Links(); {
	case err != nil:
		return err
	case own.Source != nil:
		return ErrSourceIsCompaction
	case other.Source != nil:
		return ErrDestHasSource
	case len(other.Rules) > 0:
		return ErrDestHasRules
	}
	own.Rules = append(own.Rules, Rule{dest.key.Name, a, g, chunk.Later(s.Last().Time, 1), nil})
	if err := s.saveLinks(own); err != nil {
		return err
	}
	return dest.saveLinks(Links{Source: append([]byte{}, s.key.Name...)})
}

// DeleteRule removes the rule whose destination is dest, and saves both series.
func (s *Series) DeleteRule(dest *Series) error {
	own, err := s.Links()
	if err != nil {
		return err
	}
	i := own.ruleFor(dest.key.Name)
	if i < 0 {
		return ErrNoRule
	}
	own.Rules = slices.Delete(own.Rules, i, i+1)
	if err := s.saveLinks(own); err != nil {
		return err
	}
	return dest.saveLinks(Links{})
}

func (s *Series) saveLinks(l Links) error {
	if err := s.setLinks(l); err != nil {
		return err
	}
	return s.Save()
}

func appendLinks(names [][]byte, rec engine.Record) [][]byte {
	var s state
	if !s.decodeHead(&chunk.Fields{Rest: rec.Value}) || len(s.links) == 0 {
		return names // if the record is corrupt, the command reports the error
	}
	l := s.decodedLinks()
	if l.Source != nil {
		names = append(names, l.Source)
	}
	for _, r := range l.Rules {
		names = append(names, r.Dest)
	}
	return names
}

func afterCopy(t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k, nil)
	if err != nil || len(s.links) == 0 {
		return err
	}
	return s.saveLinks(Links{})
}

// afterRename updates the source and the destinations of a renamed series to use its new name.
func afterRename(t *engine.Txn, from, to engine.Key, resolve types.Resolver) error {
	s, err := Open(t, to, resolve)
	if err != nil {
		return err
	}
	own := s.decodedLinks()
	var rules []Rule
	for _, r := range own.Rules {
		d, err := s.follow(r.Dest)
		if d != nil && d.hasSource(to.Name) {
			continue // the rule has ended, and would resume under the new name
		}
		rules = append(rules, r)
		if d != nil && d.hasSource(from.Name) {
			err = d.saveLinks(Links{Source: append([]byte{}, to.Name...)})
		}
		if err != nil {
			return err
		}
	}
	if len(rules) < len(own.Rules) {
		if err := s.saveLinks(Links{Source: own.Source, Rules: rules}); err != nil {
			return err
		}
	}
	if own.Source == nil {
		return nil
	}
	source, err := s.follow(own.Source)
	if source == nil {
		return err
	}
	l := source.decodedLinks()
	// Drop any rule whose destination was overwritten by the rename.
	l.Rules = slices.DeleteFunc(l.Rules, func(r Rule) bool { return bytes.Equal(r.Dest, to.Name) })
	if i := l.ruleFor(from.Name); i >= 0 {
		l.Rules[i].Dest = to.Name
	}
	return source.saveLinks(l)
}
