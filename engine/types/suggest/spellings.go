package suggest

import (
	"bytes"
	"slices"
	"strings"
)

// equivalents lists lower-case letters that differ after fold, but that a query treats as equal: a
// sharp s, a final sigma, and the form to which clients convert the Turkish İ. The stored result of
// fold cannot change, so a query searches for each spelling instead.
var equivalents = []struct{ usual, other string }{{"ss", "ß"}, {"σ", "ς"}, {"i", "i\u0307"}}

// spellings returns the spellings of a folded prefix that strings of d may start with. They are
// sorted, and none is a prefix of another. A spelling is followed only while a string starts with
// it, so their number does not grow exponentially.
func (d *Dictionary) spellings(prefix []byte) ([][]byte, error) {
	usual := string(prefix)
	for _, e := range equivalents {
		usual = strings.ReplaceAll(usual, e.other, e.usual)
	}
	found := [][]byte{prefix}
	if err := d.appendSpellings(&found, nil, usual); err != nil {
		return nil, err
	}
	slices.SortFunc(found, bytes.Compare)
	disjoint := found[:1]
	for _, p := range found[1:] {
		if !bytes.HasPrefix(p, disjoint[len(disjoint)-1]) {
			disjoint = append(disjoint, p)
		}
	}
	return disjoint, nil
}

// appendSpellings appends start followed by each spelling of rest.
func (d *Dictionary) appendSpellings(found *[][]byte, start []byte, rest string) error {
	whole := append(slices.Clip(start), rest...)
	for i := range len(rest) {
		for _, e := range equivalents {
			// The prefix may end inside the letter: "schlos" completes to "schloß".
			n := min(len(e.usual), len(rest)-i)
			if rest[i:i+n] != e.usual[:n] {
				continue
			}
			other, exists := append(slices.Clip(whole[:len(start)+i]), e.other...), false
			err := d.scanPrefix(other, func(Suggestion) bool {
				exists = true
				return false
			})
			if exists {
				err = d.appendSpellings(found, other, rest[i+n:])
			}
			if err != nil {
				return err
			}
		}
	}
	*found = append(*found, whole)
	return d.txn.Charge(len(whole))
}

// startsWithAny reports whether s starts with one of the results of spellings.
func startsWithAny(s []byte, prefixes [][]byte) bool {
	i, equal := slices.BinarySearchFunc(prefixes, s, bytes.Compare)
	return equal || i > 0 && bytes.HasPrefix(s, prefixes[i-1])
}
