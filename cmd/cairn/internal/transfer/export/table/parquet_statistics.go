package table

import (
	"math"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
)

// hasStatistics reports whether a column's smallest and largest values are written.
func hasStatistics(t parquet.Type, s *shape) bool {
	switch t.Kind() {
	case parquet.Double: // the bounds exclude NaN, so a filter in DuckDB would skip its rows
		return !s.hasNaN
	case parquet.FixedLenByteArray: // parquet-go sorts negative decimals after positive ones
		return false
	case parquet.ByteArray: // the footer stays in memory, with both values for each row group
		return s.longest <= 4096
	}
	return true
}

// unboundedType is a type whose page index has the widest bounds. SkipPageBounds alone would
// declare all values empty, and readers that use the index would skip matching rows.
type unboundedType struct{ parquet.Type }

func (t unboundedType) NewColumnIndexer(int) parquet.ColumnIndexer {
	if t.Kind() == parquet.Double {
		return unboundedIndexer{t.Type.NewColumnIndexer(0), parquet.DoubleValue(math.Inf(-1)), parquet.DoubleValue(math.Inf(1))}
	}
	low, high := "", strings.Repeat(string(utf8.MaxRune), 4)
	if t.Kind() == parquet.FixedLenByteArray {
		low, high = "\x80"+strings.Repeat("\x00", t.Length()-1), "\x7f"+strings.Repeat("\xff", t.Length()-1)
	} else if t.LogicalType() == nil {
		high = strings.Repeat("\xff", 256)
	}
	return unboundedIndexer{t.Type.NewColumnIndexer(len(high)), t.Kind().Value([]byte(low)), t.Kind().Value([]byte(high))}
}

type unboundedIndexer struct {
	parquet.ColumnIndexer
	low, high parquet.Value
}

func (x unboundedIndexer) IndexPage(values, nulls int64, _, _ parquet.Value) {
	x.ColumnIndexer.IndexPage(values, nulls, x.low, x.high)
}
