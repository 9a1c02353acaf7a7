package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/table"
)

// tableFlags are the flags of an export with a column for each field.
type tableFlags struct {
	Table       bool     `group:"Table flags" help:"Write hashes and JSON objects as a table, with a column for each field. Parquet implies this."`
	Columns     []string `group:"Table flags" placeholder:"FIELD" help:"Write only these fields, in this order (default: all)."`
	KeyColumn   string   `group:"Table flags" placeholder:"NAME" help:"The name of the column for the keys, or none (default: _key)."`
	Verbatim    bool     `group:"Table flags" help:"Write text exactly as stored. CSV gets no apostrophes before formulas, and Parquet infers no types from text."`
	EmptyAsNull *bool    `group:"Table flags" negatable:"" help:"Write empty fields as null (default: only in Parquet, for hashes without missing fields, as loaded from CSV)."`
	Partial     bool     `group:"Table flags" help:"Succeed even if matching keys of other types are omitted."`
}

// exportFormats has the formats by name and by file extension.
var exportFormats = map[string]record.Format{
	"jsonl": record.JSONL, "ndjson": record.JSONL, "json": record.JSONL,
	"csv":     record.CSV,
	"parquet": record.Parquet,
}

// The extensions that suggest a format, but select none.
var (
	compressedExtensions = strings.Fields("gz zst bz2 xz zip")
	foreignExtensions    = strings.Fields(`xlsx xlsm xlsb xls ods numbers tsv tab psv parq pq arrow feather ipc avro orc h5 pkl bson msgpack
		rdb aof resp sql sqlite sqlite3 db duckdb dbf geojson xml html htm yaml yml toml md pdf docx tar tgz 7z rar gzip zstd lz4 br snappy`)
)

// format returns the format that the flags and the file's name select. If the name suggests another
// format, an export of keys at most warns, because existing scripts depend on it.
func (c *exportCmd) format(out *output) (record.Format, error) {
	extension := strings.ToLower(strings.TrimPrefix(filepath.Ext(c.Output), "."))
	explicit, named := exportFormats[strings.ToLower(c.Format)], exportFormats[extension]
	format := cmp.Or(explicit, named, record.JSONL)
	if c.Table {
		format = cmp.Or(explicit, named, record.CSV)
	}
	switch {
	case c.Format != "" && explicit == "":
		return "", usageError("--format %s: expected jsonl, csv or parquet", c.Format)
	case slices.Contains(compressedExtensions, extension):
		return "", usageError("--output %s: the export is not compressed; omit --output and pipe it to a program such as gzip", c.Output)
	case named == format, named == "" && !slices.Contains(foreignExtensions, extension):
	case explicit == "" && c.Table:
		return "", usageError("--output %s: name a table .csv (for a spreadsheet) or .parquet, or pass --format", c.Output)
	case named != "" && (c.Table || format == record.Parquet):
		return "", usageError("--format %s contradicts the name of %s; change one of them", c.Format, c.Output)
	case explicit == "":
		fmt.Fprintf(out.stderr, "warning: %s is written as JSON Lines, despite its name; for a table, name it .parquet, or .csv with --table\n", c.Output)
	}
	return format, nil
}

// tableOptions returns nil unless the export is a table. terminal is set if it goes to a terminal.
func (c *exportCmd) tableOptions(format record.Format, terminal bool) (*table.Options, error) {
	switch isTable := c.Table || format == record.Parquet; {
	case !isTable && (len(c.Columns) > 0 || c.KeyColumn != "" || c.Verbatim || c.EmptyAsNull != nil || c.Partial):
		return nil, usageError("--columns, --key-column, --verbatim, --empty-as-null and --partial require --table")
	case !isTable:
		return nil, nil
	case format == record.JSONL:
		return nil, usageError("--table writes CSV or Parquet, not JSON Lines")
	case format == record.Parquet && terminal:
		return nil, usageError("--format parquet is binary: pass --output, or redirect standard output")
	}
	o := &table.Options{Columns: c.Columns, Verbatim: c.Verbatim, EmptyAsNull: c.EmptyAsNull, Terminal: terminal, TempDir: c.Scratch}
	if c.KeyColumn != "none" {
		o.KeyColumn = cmp.Or(c.KeyColumn, "_key")
	}
	return o, nil
}

func (c *exportCmd) toTerminal(out *output) bool {
	f, ok := out.stdout.(*os.File)
	return ok && c.Output == "" && !c.DryRun && term.IsTerminal(int(f.Fd()))
}
