package load

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// fileList holds the files of one table.
type fileList struct {
	ctx    context.Context
	left   *LeftOut
	files  []*datasetFile
	inputs []namedInput    // the files and directories, as far as they are in a file system
	noted  map[string]bool // the readers' remarks, without the names of their files
}

type namedInput struct {
	name string
	info fs.FileInfo
}

// datasetFile is an input that can be read twice. Exactly one of path, regular and pipe is set.
type datasetFile struct {
	name    string
	path    fs.FileInfo // of a file that is open only during a pass, because there can be many
	regular *io.SectionReader
	pipe    io.Reader
	saved   *spool // the part of pipe that Examine has read
	unit    string // of the positions of its records
}

// Add appends a file. Its records are numbered after those of the previous one.
func (l *fileList) Add(name string, in io.Reader) {
	f := &datasetFile{name: name, regular: restOfFile(in)}
	if f.regular == nil {
		f.pipe, f.saved = Interruptible(l.ctx, in), newSpool()
	}
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil {
			l.inputs = append(l.inputs, namedInput{name, info})
		}
	}
	l.files = append(l.files, f)
}

// AddPaths appends files, the data files of directories, and standard input for "-".
func (d *Dataset) AddPaths(paths []string) error { return d.addPaths(paths, d.options.Format.Loss) }

func (l *fileList) addPaths(paths []string, policy *loss.Policy) error {
	for _, path := range paths {
		if path == "-" {
			l.Add(StandardInputName, os.Stdin)
			continue
		}
		names, err := dataset.Files(path, policy, func(text string) { l.note(text, text) })
		for i := 0; i < len(names) && err == nil; i++ {
			err = l.addPath(names[i])
		}
		if err != nil {
			return err
		}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			l.inputs = append(l.inputs, namedInput{path, info})
		}
	}
	return nil
}

func (l *fileList) addPath(name string) error {
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	if info.Mode().IsRegular() {
		l.files, l.inputs = append(l.files, &datasetFile{name: name, path: info}), append(l.inputs, namedInput{name, info})
		return nil
	}
	pipe, err := os.Open(name) // stays open until the process exits
	if err == nil {
		l.Add(name, pipe)
	}
	return err
}

// note reports the first line about a remark, which often applies to every file of a directory.
func (l *fileList) note(remark, line string) {
	if l.noted == nil {
		l.noted = map[string]bool{}
	}
	if !l.noted[remark] && len(l.noted) < maxReports/2 {
		l.noted[remark] = true
		l.left.addRemark(line, false)
	}
}

// inFile adds the name of a file to a text if there are several.
func (l *fileList) inFile(f *datasetFile, text string) string {
	if len(l.files) > 1 {
		return printable(f.name) + ", " + text
	}
	return text
}

// readFile calls fn for each record of a file. If that is a pipe, it is read from in.
func (l *fileList) readFile(f *datasetFile, in io.Reader, format dataset.Options, fn func(*dataset.Record) error) error {
	const maxNotes = 40
	switch {
	case f.regular != nil:
		in = io.NewSectionReader(f.regular, 0, f.regular.Size())
	case f.path != nil:
		file, err := os.Open(f.name)
		if err != nil {
			return err
		}
		defer file.Close()
		if info, err := file.Stat(); err != nil || !os.SameFile(info, f.path) || info.Size() < f.path.Size() {
			return nameFile(f.name, errors.New("the file was replaced or truncated during the load"))
		}
		in = io.NewSectionReader(file, 0, f.path.Size())
	}
	notes := 0
	format.Note = func(text string) {
		if notes++; notes <= maxNotes {
			l.note(text, l.inFile(f, text))
		}
	}
	return nameFile(f.name, dataset.Read(f.name, in, format, func(r *dataset.Record) error {
		if l.ctx.Err() != nil {
			return context.Cause(l.ctx)
		}
		return fn(r)
	}))
}
