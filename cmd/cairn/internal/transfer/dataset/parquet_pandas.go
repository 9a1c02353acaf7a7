package dataset

import (
	"cmp"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// rangeIndex is an index of evenly spaced integers, which pandas keeps only in the footer. It
// writes all other indexes as columns.
type rangeIndex struct {
	name        string
	start, step int64
}

// field returns the value for a row, counted from 1.
func (x *rangeIndex) field(row int) Field {
	return Field{Name: x.name, Kind: Number, Text: strconv.FormatInt(x.start+int64(row-1)*x.step, 10)}
}

// pandas returns a member of the metadata that pandas writes, if there is any.
func (f *parquetFooter) pandas(path string) gjson.Result {
	return gjson.Get(f.metadata("pandas"), path)
}

// rangeIndex returns nil unless the file has such an index, other than the default row numbers.
func (f *parquetFooter) rangeIndex(root *schemaNode, notes *notes) *rangeIndex {
	const unnamed = "__index_level_0__" // as pandas names an index that it writes as a column
	index := f.pandas("index_columns.0")
	x := &rangeIndex{strings.ToValidUTF8(index.Get("name").String(), "?"), index.Get("start").Int(), index.Get("step").Int()}
	isTaken := func(name string) bool {
		return slices.ContainsFunc(root.children, func(n *schemaNode) bool { return strings.EqualFold(n.name, name) })
	}
	switch {
	case index.Get("kind").Str != "range", f.NumRows == 0, x.name == "" && x.start == 0 && x.step == 1:
		return nil
	case !x.hasLength(index.Get("stop").Int(), f.NumRows): // each part of a table has the metadata of all
		abortIf(notes.lose("index", "the pandas index %s is not loaded, because it does not match the file's rows (to_parquet(index=True) writes it as a column)",
			textfile.Quote(cmp.Or(x.name, unnamed))))
		return nil
	case x.name == "", isTaken(x.name):
		x.name = unnamed
	}
	for isTaken(x.name) {
		x.name += "_"
	}
	return x
}

// hasLength reports whether the range has n values before stop.
func (x *rangeIndex) hasLength(stop, n int64) bool {
	step := big.NewInt(x.step)
	isInside := func(i int64) bool {
		value := big.NewInt(i)
		return big.NewInt(stop).Cmp(value.Add(value.Mul(value, step), big.NewInt(x.start))) == step.Sign()
	}
	return isInside(n-1) && !isInside(n)
}
