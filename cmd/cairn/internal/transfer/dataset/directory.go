package dataset

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// maxFiles is the maximum number of data files in a directory.
const maxFiles = 100_000

// Files returns the data files in and below a directory, sorted by name. It returns any other path
// unchanged. note receives remarks, such as on files that are ignored.
func Files(path string, policy *loss.Policy, note func(text string)) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if err := checkEnclosingTable(filepath.Dir(path)); err != nil && Ext(path) == ".parquet" {
			return []string{path}, policy.Check(loss.Partial, "%v", err)
		}
		return []string{path}, nil
	}
	if err := checkEnclosingTable(path); err != nil {
		return nil, err
	}
	l := listing{note: note}
	if err := l.addDirectory(path, []fs.FileInfo{info}); err != nil {
		return nil, err
	}
	if len(l.files) == 0 {
		return nil, fmt.Errorf("%s: the directory has no data files", path)
	}
	for _, other := range l.underscored {
		if !other.isDir && Ext(other.path) != Ext(l.files[0]) {
			note(fmt.Sprintf("ignored: %q, which is not a data file", other.path))
		} else if err := policy.Check(loss.Partial, "%q is skipped, as in Hive and Spark, because its name starts with _", other.path); err != nil {
			return nil, err
		}
	}
	return l.files, nil
}

var (
	// markerName matches the files that systems and writers of tables create for their own use.
	markerName = regexp.MustCompile(`^(\.|~\$|_(started|committed)_)|` +
		`^(_SUCCESS|(_common)?_metadata|__MACOSX|Thumbs\.db|desktop\.ini)$|(\.crc|_\$folder\$)$`)
	documentName = regexp.MustCompile(`(?i)^(readme|licen[cs]e|notice)(\.txt)?$|\.(md|pdf|html?)$`)
)

// listing collects the files of one table.
type listing struct {
	files       []string
	underscored []underscored // the entries that may or may not belong to it
	note        func(string)
}

type underscored struct {
	path  string
	isDir bool
}

// addDirectory follows symbolic links. open has the directory and those around it.
func (l *listing) addDirectory(dir string, open []fs.FileInfo) error {
	if err := checkTableFormat(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for i := 0; i < len(entries) && err == nil; i++ {
		if name := entries[i].Name(); !markerName.MatchString(name) {
			err = l.add(filepath.Join(dir, name), open)
		}
	}
	return err
}

func (l *listing) add(path string, open []fs.FileInfo) error {
	switch info, err := os.Stat(path); {
	case err != nil:
		return err
	case info.Name() == "_temporary":
		l.note(fmt.Sprintf("ignored: %q, which has the files of an unfinished write", path))
	case info.Name()[0] == '_' && !strings.Contains(info.Name(), "="):
		l.underscored = append(l.underscored, underscored{path, info.IsDir()})
	case slices.ContainsFunc(open, func(dir fs.FileInfo) bool { return os.SameFile(dir, info) }):
		return fmt.Errorf("%q is a link to a directory that contains it", path)
	case info.IsDir():
		return l.addDirectory(path, append(open, info))
	case !info.Mode().IsRegular(), documentName.MatchString(info.Name()):
		l.note(fmt.Sprintf("ignored: %q, which is not a data file", path))
	case isEmptyPart(path, info.Size()):
		l.note(fmt.Sprintf("ignored: %q, which is empty", path))
	case len(l.files) > 0 && Ext(path) != Ext(l.files[0]):
		return fmt.Errorf("%q and %q have different extensions, so the directory may not be one table: list the files to load", l.files[0], path)
	case len(l.files) == maxFiles:
		return fmt.Errorf("the directory has more than %d files: load it in parts", maxFiles)
	default:
		l.files = append(l.files, path)
	}
	return nil
}

// isEmptyPart detects the file that Spark writes for a task without rows. An empty Parquet file is
// instead the result of an interrupted write, which Read must report.
func isEmptyPart(path string, size int64) bool {
	const maxSize = 128 // of an empty text after compression
	if size > maxSize || slices.Contains([]string{".parquet", ".xlsx", ".zip"}, Ext(path)) {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	in, _, err := Decompress(bufio.NewReader(f))
	if err != nil {
		return false
	}
	text, err := in.Peek(maxSize)
	return errors.Is(err, io.EOF) && textfile.IsBlank(string(text))
}

// tableFormats keep a log that determines which files and rows are current.
var tableFormats = []struct{ pattern, name string }{
	{"_delta_log", "a Delta Lake"},
	{"metadata/*.metadata.json*", "an Iceberg"},
	{".hoodie", "a Hudi"},
	{"snapshot/LATEST", "a Paimon"},
	{"_spark_metadata", "a Spark Structured Streaming"},
}

func checkTableFormat(dir string) error {
	for _, f := range tableFormats {
		if found, _ := fs.Glob(os.DirFS(dir), f.pattern); len(found) > 0 {
			return fmt.Errorf("%q is %s table, whose files can have deleted or uncommitted rows: export it as plain Parquet first", dir, f.name)
		}
	}
	return nil
}

// checkEnclosingTable also checks the table of which dir is a partition or the data directory.
func checkEnclosingTable(dir string) error {
	dir, err := filepath.Abs(dir)
	for inside := true; inside && err == nil; dir = filepath.Dir(dir) {
		name := filepath.Base(dir)
		inside, err = name == "data" || strings.Contains(name, "="), checkTableFormat(dir)
	}
	return err
}
