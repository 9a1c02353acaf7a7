// Package soak sizes tests. "make test" runs each test at a size that takes seconds. "make soak"
// sets the build tag "soak", which selects the full sizes and adds the files that have the tag.
package soak

// Size returns full in a soak run, and quick otherwise.
func Size[T any](quick, full T) T {
	if Enabled {
		return full
	}
	return quick
}

// Every returns every nth case, starting with the first, or all cases in a soak run.
func Every[T any](n int, cases []T) []T {
	if Enabled {
		return cases
	}
	var some []T
	for i := 0; i < len(cases); i += n {
		some = append(some, cases[i])
	}
	return some
}
