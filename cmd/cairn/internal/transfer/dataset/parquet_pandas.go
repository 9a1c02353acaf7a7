package dataset

import (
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
	at := slices.IndexFunc(f.Metadata, func(m keyValue) bool { return m.Key == "pandas" })
	if at < 0 {
		return gjson.Result{}
	}
	return gjson.Get(f.Metadata[at].Value, path)
}

// checkUnits warns about periods and durations. Parquet has no types for them, so they are plain
// integers whose unit is only in the metadata: January 2020 is 600.
func (f *parquetFooter) checkUnits(root *schemaNode, notes *notes) {
	withUnit := map[string]string{}
	f.pandas("columns").ForEach(func(_, column gjson.Result) bool {
		dtype := column.Get("numpy_type").Str
		if kind, _, _ := strings.Cut(dtype, "["); kind == "period" || kind == "timedelta64" || kind == "duration" {
			withUnit[column.Get("field_name").Str] = dtype
		}
		return true
	})
	for _, n := range root.children {
		if dtype := withUnit[n.name]; dtype != "" && n.shape == leafNode && n.leaves[0].kind == Number {
			notes.addf("warning: %s has the pandas type %s, and is read as a count of that unit; for text, convert it with astype(str)",
				textfile.Quote(n.name), textfile.Quote(dtype))
		}
	}
}

// rangeIndex returns nil unless the file has such an index with a name.
func (f *parquetFooter) rangeIndex(root *schemaNode, notes *notes) *rangeIndex {
	index := f.pandas("index_columns.0")
	x := &rangeIndex{strings.ToValidUTF8(index.Get("name").String(), "?"), index.Get("start").Int(), index.Get("step").Int()}
	switch {
	case index.Get("kind").Str != "range", f.NumRows == 0, x.name == "" && x.start == 0 && x.step == 1:
	case x.name == "":
		notes.addf("note: the unnamed pandas index from %d is not loaded; to_parquet(index=True) writes it as a column", x.start)
	case slices.ContainsFunc(root.children, func(n *schemaNode) bool { return strings.EqualFold(n.name, x.name) }):
		notes.addf("note: the pandas index %s is not loaded, because a column has the same name", textfile.Quote(x.name))
	case !x.hasLength(index.Get("stop").Int(), f.NumRows): // each part of a table has the metadata of all
		notes.addf("warning: the pandas index %s is not loaded, because it does not match the file's rows; to_parquet(index=True) writes it as a column",
			textfile.Quote(x.name))
	default:
		return x
	}
	return nil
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
