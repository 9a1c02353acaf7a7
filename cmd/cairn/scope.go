package main

import "github.com/cairndb/cairn/cmd/cairn/internal/remote"

// scopeFlags select the keys of a source, and give them their names on a target.
type scopeFlags struct {
	SourceNamespace remote.Namespace `placeholder:"TAG" help:"Select the source's keys with the prefix {TAG}, and remove it."`
	Match           []string         `sep:"none" placeholder:"PATTERN" help:"Select the keys that match this glob pattern, and no function libraries or search indexes. Repeatable."`
	Rename          []remote.Rename  `sep:"none" placeholder:"FROM=TO" help:"Replace the prefix FROM with TO on the target. Either may be empty. Repeatable; the longest FROM applies."`
	Namespace       remote.Namespace `placeholder:"TAG" help:"Add the prefix {TAG} on the target, for a namespace of cairn proxy."`
}

func (f *scopeFlags) scope() remote.Scope {
	return remote.Scope{SourceNamespace: f.SourceNamespace, Match: f.Match, Renames: f.Rename, Namespace: f.Namespace}
}

func (f *scopeFlags) isScoped() bool {
	scope := f.scope()
	return !scope.IsZero()
}

func (f *scopeFlags) checkScope() error {
	scope := f.scope()
	if err := scope.Validate(); err != nil {
		return usageError("--rename: %w", err)
	}
	return nil
}
