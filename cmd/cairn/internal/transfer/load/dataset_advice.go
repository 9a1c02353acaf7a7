package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/server/wire"
)

// NoKeyError reports a file whose records do not name their keys. It can be loaded as a Dataset.
type NoKeyError struct {
	Name   string
	Advice *mapping.Advice
	Notes  []string // on how the file was interpreted
	// MayBeCommands is set if the lines could also be meant as commands.
	MayBeCommands bool

	sampled bool // the advice may not cover all records
}

func (e *NoKeyError) Error() string {
	text := e.Name + " needs --key, which names the key of each record; nothing was loaded"
	if e.MayBeCommands {
		text += " (to run its lines as commands, pass --commands)"
	}
	return text
}

// Advise returns a *NoKeyError for an ordinary file, or the reason why it cannot be read.
func Advise(name string, in io.Reader, format dataset.Options) error {
	list := fileList{ctx: context.Background(), left: new(LeftOut)}
	list.Add(name, in)
	return list.advise(name, format)
}

// AdvisePaths is like Advise for the table that consists of some files and directories.
func AdvisePaths(ctx context.Context, paths []string, format dataset.Options) error {
	list := fileList{ctx: ctx, left: new(LeftOut)}
	if err := list.addPaths(paths, format.ForSurvey().Loss); err != nil {
		return err
	}
	if paths[0] == "-" {
		return list.advise(StandardInputName, format)
	}
	return list.advise(paths[0], format)
}

// TableName returns the name from which a key is suggested. It includes the selected sheet or
// member, because the tables of one file need distinct keys.
func TableName(file string, format dataset.Options) string {
	for _, part := range []string{format.Member, format.Sheet} {
		if part != "" {
			file = strings.TrimSuffix(file, filepath.Ext(file)) + "-" + strings.NewReplacer("/", "-", " ", "-").Replace(part)
		}
	}
	return file
}

func (l *fileList) advise(name string, format dataset.Options) error {
	format, sampled := format.ForSurvey(), false
	advice, err := mapping.AdviseFrom(TableName(name, format), format, func(fn func(*dataset.Record) error) (err error) {
		for i := 0; i < len(l.files) && err == nil; i++ {
			err = l.readFile(l.files[i], l.files[i].pipe, format, fn)
		}
		sampled = err != nil
		return err
	})
	switch {
	case errors.Is(err, mapping.ErrNoRecords):
		return nameFile(name, err)
	case err != nil:
		return err
	}
	return &NoKeyError{Name: name, Advice: advice, Notes: l.left.Lines(), sampled: sampled || advice.Records != ""}
}

// AvoidCollisions changes the suggested key and index so that they belong to no other records, and
// returns the reason for a change, if it needs one. l is nil if there is no target to ask. path is
// the input's, or "".
//
// The digest of the content makes a prefix unique, and still gives the same file the same keys.
// Numbered keys always get it, because any two files have the same numbers.
func AvoidCollisions(l *Loader, a *mapping.Advice, path string) (note string) {
	subject, field, _ := strings.Cut(a.Key, ":")
	numbered := field == "#{#}"
	if l != nil && !numbered {
		switch key, err := l.findKey(subject + ":"); {
		case err != nil:
			note = fmt.Sprintf("The prefix is unique to this file, because %s may be in use (%v).", quoted(subject+":"), err)
		case key != "":
			note = fmt.Sprintf("The target already has keys such as %s. If this file updates or extends those records, use the key %s instead.",
				quoted(key), shell.Quote(a.Key))
		}
	}
	if !numbered && note == "" {
		if other := findNamesake(path); other != "" {
			note = fmt.Sprintf("The prefix is unique to this file, because %s has the same name.", other)
		}
	}
	if numbered || note != "" {
		a.Key = subject + "-" + a.Digest + ":" + field
	}
	if l != nil {
		if list, _ := l.callFirst("FT._LIST"); slices.Contains(list.Strings(), a.Index) { // a load checks it again
			a.Index += "-" + a.Digest
		}
	}
	return printable(note)
}

// findNamesake returns a file of the same name in a sibling directory, such as 2031/sales.csv for
// 2030/sales.csv, or "". The target cannot reveal that collision until one of them is loaded.
func findNamesake(path string) string {
	const maxSiblings = 1000
	info, err := os.Stat(path)
	if err != nil || filepath.Dir(path) == "." { // the user has named no directory
		return ""
	}
	parent, err := os.Open(filepath.Join(path, "..", ".."))
	if err != nil {
		return ""
	}
	defer parent.Close()
	siblings, _ := parent.Readdirnames(maxSiblings)
	for _, dir := range siblings {
		name := filepath.Join(parent.Name(), dir, filepath.Base(path))
		if other, err := os.Stat(name); err == nil && !os.SameFile(info, other) {
			return name
		}
	}
	return ""
}

// findKey returns a key of database 0 that has a prefix without wildcards, or "". Keys are not
// ordered by name, so it gives up on a large target.
func (l *Loader) findKey(prefix string) (key string, err error) {
	const maxScans, scanCount = 500, "1000"
	scans := 0
	for _, addr := range l.Primaries() {
		err = withConn(l.ctx, l.endpoint, addr, func(conn *wire.Conn) error {
			for cursor := "0"; scans < maxScans; scans++ {
				switch v, err := conn.Must("SCAN", cursor, "MATCH", prefix+"*", "COUNT", scanCount); {
				case err != nil:
					return err
				case len(v.Elems) != 2:
					return errors.New("SCAN: unexpected reply")
				case len(v.Elems[1].Elems) > 0:
					key = v.Elems[1].Elems[0].Text
					return nil
				case v.Elems[0].Text == "0":
					return nil
				default:
					cursor = v.Elems[0].Text
				}
			}
			return errors.New("the target has too many keys to check")
		})
		if err != nil || key != "" {
			break
		}
	}
	return key, err
}
