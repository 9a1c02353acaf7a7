package load

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/rdb"
)

// nameFile prefixes an error, which may start with a position, with the name of its file.
func nameFile(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case strings.HasPrefix(err.Error(), "line "), strings.HasPrefix(err.Error(), "row "):
		return fmt.Errorf("%s, %w", name, err)
	}
	return fmt.Errorf("%s: %w", name, err)
}

// restOfFile returns an independent reader of the unread part of a regular file, or nil for any
// other input.
func restOfFile(in io.Reader) *io.SectionReader {
	f, ok := in.(*os.File)
	if !ok {
		return nil
	}
	info, statErr := f.Stat()
	at, seekErr := f.Seek(0, io.SeekCurrent)
	if statErr != nil || seekErr != nil || !info.Mode().IsRegular() {
		return nil
	}
	return io.NewSectionReader(f, at, info.Size()-at)
}

// openRecords detects the compression and the format of a file from its first bytes.
func openRecords(name string, in io.Reader, left *LeftOut) (Records, error) {
	whole := restOfFile(in)
	b, compressed, err := dataset.Decompress(bufio.NewReaderSize(in, 1<<16))
	if err != nil {
		return nil, nameFile(name, err)
	}
	if compressed {
		in = b
	}
	left.detectRollback(name, b)
	switch head, _ := b.Peek(8); { // a short file yields fewer bytes
	case rdb.IsFile(head):
		return openSnapshot(name, in, b, left)
	case dataset.IsContainer(head) && whole != nil:
		return nil, Advise(name, whole, dataset.Options{})
	case dataset.IsContainer(head):
		return nil, Advise(name, b, dataset.Options{})
	}
	each, isTable, err := openText(name, b, left)
	if isTable && whole != nil {
		return func(yield func([]string) error) error {
			left.Export = true
			if err := checkTable(name, whole, left); err != nil {
				return err
			}
			return each(yield)
		}, nil
	}
	if err != nil || !compressed || whole == nil {
		return each, err
	}
	return func(yield func([]string) error) error {
		if err := verifyCompressed(whole, left); err != nil {
			return fmt.Errorf("%s: %w (--partial loads as much as can be read)", name, err)
		}
		return each(yield)
	}, nil
}

// verifyCompressed reads a file to its end. The checksum is there, so a load would detect corrupt
// data only after it had stored it.
func verifyCompressed(file io.Reader, left *LeftOut) error {
	if left.verifier == nil {
		return nil
	}
	content, _, err := dataset.Decompress(bufio.NewReaderSize(file, 1<<16))
	for err == nil {
		_, err = content.Discard(1 << 20)
		err = cmp.Or(err, context.Cause(left.verifier.ctx))
	}
	return ignoreErr(err, io.EOF)
}

// checkTable reads a CSV file of keys to its end, so that a malformed row fails the load before the
// first write. People edit such files, unlike the other formats that name their keys.
func checkTable(name string, file io.Reader, left *LeftOut) error {
	in, _, err := dataset.Decompress(bufio.NewReaderSize(file, 1<<16))
	if err != nil {
		return nameFile(name, err)
	}
	records, _, err := record.Open(in, syntaxOf(name, left))
	if records == nil {
		return nameFile(name, cmp.Or(err, errors.New("the file has changed during the load")))
	}
	rows := 0
	for ; err == nil; rows++ {
		_, err = records.Next()
	}
	// The load reports an error in the first row, with advice for a file that is not an export.
	if errors.Is(err, io.EOF) || rows == 1 {
		return nil
	}
	return nameFile(name, err)
}

func syntaxOf(name string, left *LeftOut) record.Syntax {
	table := slices.Contains([]string{".csv", ".tsv", ".tab", ".psv"}, dataset.Ext(name))
	return record.Syntax{IsCommand: isCommand, IsWrite: isWrite, Table: table, Commands: left.Commands, Encoding: left.Encoding}
}

// openText distinguishes exports, ordinary files and commands.
func openText(name string, in *bufio.Reader, left *LeftOut) (_ Records, isTable bool, _ error) {
	syntax := syntaxOf(name, left)
	table := syntax.Table
	records, text, err := record.Open(in, syntax)
	switch {
	case records != nil:
		return (&exportFile{name: name, in: records, left: left}).each, records.IsTable(), nil
	case err == nil:
		return (&commandReader{name: name, in: text, left: left}).each, false, nil
	case errors.Is(err, textfile.ErrNUL) && dataset.Ext(name) == ".rdb": // no encoding would help
		return nil, false, nameFile(name, record.ErrNoHeader)
	case text == nil, dataset.Ext(name) == ".rdb":
		return nil, false, nameFile(name, err)
	}
	advice := Advise(name, text, dataset.Options{})
	switch e, _ := errors.AsType[*NoKeyError](advice); {
	case errors.Is(err, record.ErrPlainJSON), table && errors.Is(err, record.ErrNoHeader):
		return nil, false, advice
	case e != nil && (table || len(e.Advice.Columns) > 1):
		e.MayBeCommands = true
		return nil, false, e
	case e == nil && (table || errors.Is(err, record.ErrNoHeader)) && !errors.Is(advice, mapping.ErrNoRecords):
		err = advice
	default:
		err = nameFile(name, err)
	}
	return nil, false, fmt.Errorf("%w; to run the lines as commands, pass --commands", err)
}
