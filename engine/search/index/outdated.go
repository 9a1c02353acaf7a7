package index

// outdatedIndexes returns the definitions that have no index in the manifest, by the identity that
// their stored arguments alone give them. An earlier release built its index under that identity
// if this release analyzes the definition differently; see schema.Schema.Revisions. Such an index
// is restored and then replaced as after FT.ALTER, so it answers queries during the rebuild.
func outdatedIndexes(man *manifest, definitions map[name]*definition) map[identity]*definition {
	stored := map[identity]bool{}
	for i := range man.indexes {
		stored[man.indexes[i].id] = true
	}
	outdated := map[identity]*definition{}
	for n, d := range definitions {
		if d != nil && !stored[d.id] {
			outdated[identityOf(n, d.Args)] = d
		}
	}
	return outdated
}
