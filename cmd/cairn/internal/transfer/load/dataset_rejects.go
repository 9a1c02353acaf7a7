package load

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/fsutil"
)

// rejects collects the records that are left out. It replaces the content of its file only after
// the second pass, because a pipe may be reading that file.
type rejects struct {
	file    *os.File
	saved   *spool
	size    int64
	records int64
	header  string // of the last record
	mixed   bool   // the records have different headers
}

// SaveRejects makes the dataset continue after a malformed record, and save it in a file, together
// with the other records that cannot be stored. Call it after the inputs have been added.
func (d *Dataset) SaveRejects(path string) error {
	if name := d.inputAt(path); name != "" {
		return fmt.Errorf("--rejects %s would change an input (%s): choose another path", path, name)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	if err := fsutil.Restrict(file); err != nil {
		_ = file.Close()
		return fmt.Errorf("--rejects: other users can access the file: %w", err)
	}
	d.rejects = &rejects{file: file, saved: newSpool()}
	return nil
}

// inputAt returns the name of the input that is the file at path or a directory above it, or "".
func (d *Dataset) inputAt(path string) string {
	same := func(path string) string {
		info, err := os.Stat(path)
		for i := 0; i < len(d.inputs) && err == nil; i++ {
			if os.SameFile(info, d.inputs[i].info) {
				return d.inputs[i].name
			}
		}
		return ""
	}
	name := same(path)
	dir, _ := filepath.Abs(filepath.Dir(path)) // opening the file reports an invalid path
	for dir, _ = filepath.EvalSymlinks(dir); name == "" && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		name = same(dir)
	}
	return name
}

// Rejected returns the number of records that were saved as SaveRejects describes.
func (d *Dataset) Rejected() int64 {
	if d.rejects == nil {
		return 0
	}
	return d.rejects.records
}

// explainReload reports why the same command would not load the corrected records properly.
func (d *Dataset) explainReload() {
	note := func(applies bool, text string) {
		if applies {
			d.left.addRemark("note: load the corrected records "+text, false)
		}
	}
	o := d.options.Format
	note(d.mapper.Numbered(), "with another key prefix, because #{#} starts at 1 in each load")
	note(o.Encoding != "", "without --encoding, because they are saved in UTF-8")
	note(o.Header > 1, "without --header, because they start in line 1")
	note(cmp.Or(o.Records, o.Sheet, o.Member) != "", "without --records, --sheet and --member")
	note(d.rejects.mixed, "from one file for each header, because the inputs have different columns")
}

// add saves a record, below its header. A nil receiver does nothing.
func (s *rejects) add(r *dataset.Record) error {
	if s == nil {
		return nil
	}
	header, text := r.Original()
	if !strings.HasSuffix(text, "\n") && !strings.HasSuffix(text, "\r") {
		text += "\n"
	}
	if header != s.header {
		s.header, s.mixed, text = header, s.records > 0, header+text
	}
	n, err := io.WriteString(s.saved, text)
	s.size, s.records = s.size+int64(n), s.records+1
	return err
}

// commit writes the file. If no record was left out, the file becomes empty.
func (s *rejects) commit(left *LeftOut) error {
	_, err := io.CopyN(s.file, s.saved, s.size)
	if info, statErr := s.file.Stat(); err == nil && statErr == nil && info.Mode().IsRegular() {
		err = cmp.Or(s.file.Truncate(s.size), s.file.Sync())
	}
	if err != nil {
		return fmt.Errorf("failed to save the rejected records: %w", err)
	}
	if s.records > 0 {
		left.remarks = append(left.remarks, fmt.Sprintf("saved %s in %s", human.Count(s.records, "rejected record", "rejected records"), s.file.Name()))
	}
	return nil
}

func (s *rejects) close() {
	s.saved.end(io.EOF)
	_ = s.file.Close()
}
