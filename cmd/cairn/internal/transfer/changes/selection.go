package changes

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
)

// patterns returns the patterns of the stored names.
func (s *Selection) patterns() []string {
	if len(s.Match) == 0 {
		return []string{s.Namespace.Key("*")}
	}
	patterns := make([]string, len(s.Match))
	for i, pattern := range s.Match {
		patterns[i] = s.Namespace.Key(pattern)
	}
	return slices.Compact(slices.Sorted(slices.Values(patterns)))
}

// args returns the options of CAIRN.CHANGES that select the keys of some databases.
func (s *Selection) args(dbs []int) (args []string) {
	for _, pattern := range s.patterns() {
		args = append(args, "MATCH", pattern)
	}
	for _, db := range slices.Compact(slices.Sorted(slices.Values(dbs))) {
		args = append(args, "DB", strconv.Itoa(db))
	}
	if !s.KeysOnly {
		args = append(args, "PAYLOADS")
	}
	return args
}

// slots returns the slots that can have selected keys.
func (s *Selection) slots() *slotmap.Set {
	slots := new(slotmap.Set)
	for _, pattern := range s.patterns() {
		slot, ok := keytool.OnlySlot(pattern)
		if !ok {
			return slotmap.SetOf([]slotmap.Range{{Last: slotmap.Slots - 1}})
		}
		slots.Add(slot)
	}
	return slots
}

// digest identifies the selection in a cursor. It does not depend on the order of the flags.
func (s *Selection) digest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", s.Namespace, s.args(s.Databases)))
	return hex.EncodeToString(sum[:8])
}
