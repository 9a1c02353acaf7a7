// Package dataset reads the records of ordinary data files: CSV and TSV, JSON Lines, JSON arrays,
// Parquet and workbooks, also in directories and zip archives. It detects the format, and holds one
// record in memory at a time. Package mapping converts the records to keys.
package dataset

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/rdb"
)

// MaxRecord is the maximum size of a record, in bytes.
const MaxRecord = 16 << 20

// bufferSize is also the size of the text from which a format is detected.
const bufferSize = 1 << 20

// NoHeader is the value of Options.Header for a table whose first row is data.
const NoHeader = -1

// Options override what Read detects. The zero value detects everything.
type Options struct {
	Separator byte // between the cells of a table
	Header    int  // the line on which a table's header starts, or NoHeader
	Encoding  textfile.Encoding
	Quoting   textfile.Quoting
	Records   string // the path to the array of records inside a JSON object, such as data.items
	Null      string // the text of a cell or a partition that stands for null
	Sheet     string // the name of a workbook's sheet, or its number from 1
	Member    string // the name of a file in a zip archive

	// Expected lists names that the user has referred to. They help to find a table's header.
	Expected []string
	// Loss decides whether a value that cannot be read exactly is an error.
	Loss *loss.Policy
	// Note, if set, receives remarks on how the file was interpreted.
	Note func(text string)
	// Reject, if set, receives each malformed record after which reading can continue, in the order
	// of the file. Only its Position and Original are valid. Read returns an error unchanged.
	Reject func(r *Record, cause error) error

	inArchive bool
}

// Validate reports an invalid option.
func (o Options) Validate() error {
	if err := o.Encoding.Validate(); err != nil {
		return err
	}
	if !slices.Contains([]textfile.Quoting{"", textfile.DoubledQuotes, textfile.BackslashQuotes, textfile.NoQuotes, textfile.PostgresText}, o.Quoting) {
		return fmt.Errorf("--quote %s: expected double, backslash, postgres or none", textfile.Quote(string(o.Quoting)))
	}
	if o.Separator >= utf8.RuneSelf || strings.IndexByte("\"\r\n", o.Separator) >= 0 || o.Separator == '\\' && o.Quoting == textfile.PostgresText {
		return fmt.Errorf("--separator cannot be %q", o.Separator)
	}
	return nil
}

// ForSurvey returns the options for a pass that only describes a file. It stores nothing, so it
// leaves it to the load to refuse a loss.
func (o Options) ForSurvey() Options {
	o.Loss = loss.NewPolicy(func(string) {}, map[loss.Option]bool{loss.Partial: true})
	return o
}

// allowOnly fails if an option is set that applies only to other kinds of files.
func (o Options) allowOnly(file string, flags ...string) error {
	isSet := map[string]bool{
		"--separator": o.Separator != 0, "--header": o.Header != 0, "--encoding": o.Encoding != "",
		"--records": o.Records != "", "--sheet": o.Sheet != "", "--member": o.Member != "",
	}
	for _, flag := range slices.Sorted(maps.Keys(isSet)) {
		if isSet[flag] && !slices.Contains(flags, flag) {
			return fmt.Errorf("%s does not apply to %s", flag, file)
		}
	}
	return nil
}

// Read calls fn for each record of a file, which may be compressed. name is used only for its
// extension and its partition columns. The record and its Fields are reused, but strings remain
// valid. An error about a record starts with its position, and one of fn is returned unchanged.
func Read(name string, source io.Reader, o Options, fn func(*Record) error) error {
	if o.Note == nil {
		o.Note = func(string) {}
	}
	if o.Quoting == textfile.PostgresText {
		o.Null = cmp.Or(o.Null, textfile.PostgresNull)
	}
	return read(name, source, o, func(r *Record) error {
		switch {
		case r.malformed == nil:
			return fn(r)
		case o.Reject != nil:
			return o.Reject(r, r.malformed)
		}
		return fmt.Errorf("%s: %w", r.Position, r.malformed)
	})
}

// read passes malformed records to fn too.
func read(name string, source io.Reader, o Options, fn func(*Record) error) error {
	file, _ := source.(*io.SectionReader)
	in, compressed, err := Decompress(bufio.NewReaderSize(source, bufferSize))
	switch {
	case err != nil:
		return err
	case compressed && o.inArchive:
		return errNestedArchive
	}
	partitions, err := partitionsOf(name, o)
	if err != nil {
		return err
	}
	fn = withPartitions(partitions, newNotes(o), fn)
	head, _ := in.Peek(8)
	if !IsContainer(head) {
		return readText(name, in, o, fn)
	}
	isArchive := isZip(head)
	if file == nil || compressed { // the metadata is at the end
		f, err := TempFile()
		if err != nil {
			return err
		}
		defer f.Close()
		size, err := io.Copy(f, in)
		if err != nil {
			return err
		}
		file = io.NewSectionReader(f, 0, size)
	}
	if isArchive {
		return readZip(file, o, fn)
	}
	return readParquet(file, parquetMemory, o, fn)
}

func readText(name string, in *bufio.Reader, o Options, fn func(*Record) error) error {
	if err := o.allowOnly("a text file", "--separator", "--header", "--encoding", "--records"); err != nil {
		return err
	}
	in, charset := textfile.Decode(in, o.Encoding)
	head, err := textfile.Head(in, headRows, bufferSize)
	mayBeJSON := o.Separator == 0 && o.Header == 0 && o.Quoting != textfile.PostgresText
	isJSON := mayBeJSON && startOfJSON.Match(head)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case textfile.IsBlank(string(head)) && err != nil:
		return errors.New("the file is empty")
	case rdb.IsFile(head) && bytes.IndexByte(head, 0) >= 0: // not a header such as REDIS_KEY
		return errors.New("an RDB file names its own keys: load it without --key")
	case bytes.HasPrefix(head, []byte("PGCOPY\n\xff")):
		return errors.New("the file is in the binary format of PostgreSQL's COPY: export the table as CSV or text")
	case textfile.StartsWithNUL(head):
		return textfile.ErrNUL
	case o.Quoting != textfile.PostgresText && startOfMarkup.Match(head):
		return errors.New("the file is XML or HTML: convert it to CSV or JSON")
	case o.Reject != nil && o.Records == "" && (isJSON || mayBeJSON && strings.Contains(Ext(name), "json")) && isJSONLines(head):
		return newJSONReader(in, charset, o, fn).lines()
	case isJSON:
		return newJSONReader(in, charset, o, fn).sequence(o.Records)
	case o.Header <= 0 && startOfDump.Match(head):
		return errors.New(`the file is an SQL dump: export one table with psql's \copy TABLE TO FILE CSV HEADER`)
	case o.Records != "":
		return errors.New("--records applies only to JSON, but the file does not start with an object")
	}
	layout, err := findLayout(string(head), err != nil, Ext(name), o)
	if err != nil {
		return err
	}
	return readCSV(in, layout, charset, o, fn)
}

var (
	startOfMarkup = regexp.MustCompile(`^\s*<(\?xml|!|\w+[^<>\n]*>\s*<)`)
	startOfDump   = regexp.MustCompile(`^(--\s+-- PostgreSQL database|COPY .* FROM stdin;)`)
	// startOfJSON does not match a header such as "[id],[name]".
	startOfJSON = regexp.MustCompile("^([\\s\x1e]|(#|//|```)[^\r\n]*[\r\n])*" + `(\{\s*(["'}/]|\w+\s*:|$)|\[\s*([\[\]{"/]|(-?[\d.]+|null)\s*,|$))`)
)

// TempFile creates a temporary file whose space is freed when it is closed, or the process ends.
func TempFile() (*os.File, error) {
	f, err := os.CreateTemp("", "cairn-load-*")
	if err != nil {
		return nil, fmt.Errorf("failed to create a temporary file (TMPDIR selects the directory): %w", err)
	}
	_ = os.Remove(f.Name())
	return f, nil
}

// IsContainer reports whether a file is Parquet, a zip archive or a workbook, given its first 8
// bytes. Read copies such a file to TMPDIR unless its source is an *io.SectionReader.
func IsContainer(head []byte) bool { return IsParquet(head) || isZip(head) }
