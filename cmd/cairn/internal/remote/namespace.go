package remote

import (
	"errors"
	"math"
	"regexp"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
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

// Names returns the names of those keys that are in the namespace, and overwrites its argument.
func (n Namespace) Names(stored []string) []string {
	names := stored[:0]
	for _, key := range stored {
		if name, ok := n.Name(key); ok {
			names = append(names, name)
		}
	}
	return names
}

// Cursors returns the first and the last SCAN cursor at which a server can have keys of the
// namespace. Cairn scans in slot order, so the size of its other slots does not matter.
func (n Namespace) Cursors(conn *wire.Conn) (first, last int64) {
	if n != "" {
		if info, _ := conn.Info("server"); info["cairn_version"] != "" { // a full scan also works
			slot := keys.Slot([]byte(n))
			return int64(keys.Cursor(slot, 0)), int64(keys.Cursor(slot+1, 0)) - 1
		}
	}
	return 0, math.MaxInt64
}
