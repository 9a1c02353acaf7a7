package console

import (
	"errors"
	"net/http"
	"slices"
)

// An index does not identify an element of a list or a JSON array, because other clients insert
// and remove elements before it. Each row therefore has an anchor, by which an edit finds the
// element that the user saw.

var errRowGone = httpError{http.StatusConflict, "another client changed or removed this element after it was shown, so nothing was written"}

// anchor holds the versions of an element and of its neighbors.
type anchor struct {
	Version string `json:"version"`
	// Before and After are noNeighbor at the ends of the sequence, and empty if unknown.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// Repeated is set if an equal element is nearby, so that the version alone is not enough.
	Repeated bool `json:"repeated,omitempty"`
}

const noNeighbor = "none"

// anchorsOf returns the anchors of consecutive elements that start at index first, in a sequence
// of the given length.
func anchorsOf(versions []string, first, length int64) []anchor {
	padded := slices.Concat([]string{""}, versions, []string{""})
	if first == 0 {
		padded[0] = noNeighbor
	}
	if first+int64(len(versions)) >= length {
		padded[len(padded)-1] = noNeighbor
	}
	counts := map[string]int{}
	for _, version := range versions {
		counts[version]++
	}
	anchors := make([]anchor, len(versions))
	for i, version := range versions {
		anchors[i] = anchor{version, padded[i], padded[i+2], counts[version] > 1}
	}
	return anchors
}

// sharedNeighbors returns how many of the known neighbors of a are also those of b.
func (a anchor) sharedNeighbors(b anchor) (n int) {
	if a.Before != "" && a.Before == b.Before {
		n++
	}
	if a.After != "" && a.After == b.After {
		n++
	}
	return n
}

// sequence is a list or a JSON array.
type sequence struct {
	length   int64
	maxShift int64 // how far from its former index an element is searched for
	// versions returns the versions of the elements in [first, end).
	versions func(first, end int64) ([]string, error)
}

// locate returns the current index of the element that was shown at index. It returns errRowGone
// unless one element is a better match than all others.
func (s sequence) locate(a anchor, index int64) (int64, error) {
	index = min(max(index, 0), s.length)
	for radius := int64(1); s.length > 0; radius = min(16*radius, s.maxShift) {
		first, end := max(index-radius, 0), min(index+radius+1, s.length)
		versions, err := s.versions(first, end)
		if errors.Is(err, errLargeReply) {
			return 0, httpError{http.StatusConflict, "the nearby elements are too large to confirm this element's position: use a command"}
		} else if err != nil {
			return 0, err
		}
		matches, shared := a.bestMatches(anchorsOf(versions, first, s.length))
		exact := shared == a.sharedNeighbors(a)
		last := radius == s.maxShift || end-first == s.length
		switch {
		case exact && slices.Contains(matches, index-first):
			return index, nil
		case len(matches) == 1 && (exact || last && (shared > 0 || !a.Repeated)):
			return first + matches[0], nil
		case last:
			return 0, errRowGone
		}
	}
	return 0, errRowGone
}

// bestMatches returns the positions of the equal elements that share the most neighbors with a.
func (a anchor) bestMatches(candidates []anchor) (matches []int64, shared int) {
	for i, b := range candidates {
		switch n := a.sharedNeighbors(b); {
		case b.Version != a.Version:
		case n > shared:
			matches, shared = []int64{int64(i)}, n
		case n == shared:
			matches = append(matches, int64(i))
		}
	}
	return matches, shared
}

func versionsOf(texts []string) []string {
	versions := make([]string, len(texts))
	for i, text := range texts {
		versions[i] = versionOf(text)
	}
	return versions
}
