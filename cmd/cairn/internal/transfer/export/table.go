package export

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/table"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// skips counts a key as omitted if its type cannot be exported, so that its value is not read.
func (s *sink) skips(key, typ string) bool {
	if s.table == nil || table.Holds(typ) {
		return false
	}
	s.result.omit(key, typ)
	return true
}

func (r *Result) omit(key, typ string) {
	if r.Omitted == nil {
		r.Omitted, r.firstOmitted = map[string]int64{}, key
	}
	r.Omitted[typ]++
}

// omissions describes the keys that a table omits, or returns "".
func (r *Result) omissions() string {
	var total int64
	var counts []string
	for _, typ := range slices.Sorted(maps.Keys(r.Omitted)) {
		n := r.Omitted[typ]
		if typ == record.TypeJSON {
			typ = "other JSON"
		}
		total, counts = total+n, append(counts, fmt.Sprintf("%s: %d", typ, n))
	}
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("a table holds only hashes and JSON objects, and omits %s (%s), such as %s",
		keytool.Keys(total), strings.Join(counts, ", "), textfile.Quote(r.firstOmitted))
}
