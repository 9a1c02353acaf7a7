package schema

import "slices"

// Revisions names each change of the analysis that concerns s: earlier releases made other
// documents from the same arguments. An index that was built with other revisions is rebuilt, and
// answers queries until then. The names are hashed into stored identities, so they must not change.
func (s *Schema) Revisions() (names []string) {
	if s.impliedUNF {
		names = append(names, "sortable JSON keeps its case")
	}
	if s.filter != nil && s.filter.ToleratesMissing(func(name string) bool { return name != keyProperty }) {
		names = append(names, "conditions on missing fields are false")
	}
	if s.On == OnJSON && slices.ContainsFunc(s.inputs, func(in Input) bool { return lacksFirstDot(in.Identifier) }) {
		names = append(names, "paths may omit their first dot")
	}
	if s.LanguageField != "" {
		names = append(names, "Chinese and Japanese documents are segmented")
	}
	return names
}
