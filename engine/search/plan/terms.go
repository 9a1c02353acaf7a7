package plan

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// Terms returns the tags that live documents have in a field, in ascending order. It ignores
// Config.Query.
func Terms(ctx context.Context, c Config, field int) ([]string, error) {
	m := newMatches(ctx, c)
	m.seeker.Hold()
	defer m.seeker.Release()
	found := map[string]struct{}{}
	for _, p := range m.parts {
		m.fail(p.Reader.Terms(field, "", func(term string, docs int) bool {
			if len(term) >= c.Schema.Fields[field].MaxTermBytes() {
				return m.skipTruncated(p, field, term, docs) && !m.step()
			}
			if _, ok := found[term]; !ok && m.hasLive(p, &list{field: field, term: strings.Clone(term), count: docs}) {
				found[strings.Clone(term)] = struct{}{}
				m.charge(int64(len(term)) + 2*wordBytes)
			}
			return !m.step()
		}))
	}
	if m.err != nil {
		return nil, m.err
	}
	return slices.Sorted(maps.Keys(found)), nil
}
