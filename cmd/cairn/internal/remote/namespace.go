package remote

import (
	"errors"
	"regexp"
	"strings"
)

// Namespace is the prefix "{TAG}" that cairn proxy adds to the keys of a user. The zero value
// stands for the entire keyspace.
type Namespace string

// tagForm excludes the characters that are special in patterns, because SORT cannot escape them.
var tagForm = regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,64}$`)

// UnmarshalText parses a tag.
func (n *Namespace) UnmarshalText(tag []byte) error {
	if !tagForm.Match(tag) {
		return errors.New(`the tag must consist of 1 to 64 letters, digits and characters from "_.:-"`)
	}
	*n = Namespace("{" + string(tag) + "}")
	return nil
}

// Key returns the stored name of a key.
func (n Namespace) Key(name string) string { return string(n) + name }

// Name is the inverse of Key. It returns false for a key outside the namespace.
func (n Namespace) Name(key string) (string, bool) { return strings.CutPrefix(key, string(n)) }
