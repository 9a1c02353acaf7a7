package main

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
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
}

// formatsByExtension has the formats that Cairn writes, by name and by file extension.
var formatsByExtension = map[string]string{
	"jsonl": "jsonl", "ndjson": "jsonl", "csv": "csv", "parquet": "parquet", "parq": "parquet", "pq": "parquet", "rdb": "rdb",
}

// The extensions of the formats that Cairn does not write.
var (
	compressedExtensions = strings.Fields("gz gzip tgz z zst zstd bz bz2 xz lz lzma lzo lz4 br sz snappy zip 7z rar")
	foreignExtensions    = strings.Fields(`json json5 xlsx xlsm xlsb xls ods numbers tsv tab psv arrow feather ipc avro orc h5 hdf5 pkl pickle
		npy npz dta sav rds bson cbor msgpack pb aof resp sql sqlite sqlite3 db duckdb dbf geojson xml html htm yaml yml toml ini md pdf
		doc docx rtf tar gpg pgp age`)
)

func extensionOf(path string) string {
	return strings.ToLower(strings.TrimPrefix(filepath.Ext(path), "."))
}

// checkFileName fails if the name of the file of a flag suggests another format than the given one,
// which is a value of formatsByExtension or "txt".
func checkFileName(flag, path, format string) error {
	extension := extensionOf(path)
	switch named := formatsByExtension[extension]; {
	case slices.Contains(compressedExtensions, extension):
		return usageError("%s %s: the file is not compressed; name it .%s, and compress it afterwards", flag, path, format)
	case named != "" && named != format, slices.Contains(foreignExtensions, extension):
		return usageError("%s %s: the name contradicts the format, %s; name the file .%s", flag, path, format, format)
	}
	return nil
}

// format returns the format that the flags and the file's name select.
func (c *exportCmd) format() (record.Format, error) {
	explicit, named := formatsByExtension[strings.ToLower(c.Format)], formatsByExtension[extensionOf(c.Output)]
	if strings.EqualFold(c.Format, "json") {
		explicit = string(record.JSONL)
	}
	switch {
	case c.Format != "" && (explicit == "" || explicit == "rdb"):
		return "", usageError("--format %s: expected jsonl, csv or parquet", c.Format)
	case named == "rdb":
		return "", usageError("--output %s: for an RDB file, use redis-cli --rdb or cairn restore --rdb", c.Output)
	case explicit == "" && slices.Contains(foreignExtensions, extensionOf(c.Output)):
		return "", usageError("--output %s: cairn export does not write that format; name the file .jsonl, .parquet or .csv (with --table for a spreadsheet)", c.Output)
	}
	format := cmp.Or(explicit, named, string(record.JSONL))
	if c.Table {
		format = cmp.Or(explicit, named, string(record.CSV))
	}
	return record.Format(format), cmp.Or(checkFileName("--output", c.Output, format), checkFileName("--indexes", c.Indexes, "txt"))
}

// tableOptions returns nil unless the export is a table. terminal is set if it goes to a terminal.
func (c *exportCmd) tableOptions(format record.Format, terminal bool) (*table.Options, error) {
	switch isTable := c.Table || format == record.Parquet; {
	case !isTable && (len(c.Columns) > 0 || c.KeyColumn != "" || c.Verbatim || c.EmptyAsNull != nil):
		return nil, usageError("--columns, --key-column, --verbatim and --empty-as-null require --table")
	case !isTable:
		return nil, nil
	case format == record.JSONL:
		return nil, usageError("--table writes CSV or Parquet, not JSON Lines")
	case format == record.Parquet && terminal:
		return nil, usageError("--format parquet is binary: pass --output, or redirect standard output")
	}
	o := &table.Options{Columns: c.Columns, Verbatim: c.Verbatim, EmptyAsNull: c.EmptyAsNull, Terminal: terminal, TempDir: c.Scratch}
	if c.KeyColumn != "none" {
		o.KeyColumn = cmp.Or(c.KeyColumn, dataset.KeyColumn)
	}
	return o, nil
}

func (c *exportCmd) toTerminal(out *output) bool {
	f, ok := out.stdout.(*os.File)
	return ok && c.Output == "" && !c.DryRun && term.IsTerminal(int(f.Fd()))
}
