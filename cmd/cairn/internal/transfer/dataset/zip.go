package dataset

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// Limits of archives, including workbooks. They are checked against the declared sizes before any
// data is unpacked, and package zip fails if a file exceeds its declared size.
const (
	maxMembers      = 10_000
	maxZipDirectory = 8 << 20  // bytes
	maxMemberSize   = 16 << 30 // bytes, unpacked
	maxRatio        = 200      // of the unpacked to the packed size
	minRatioSize    = 32 << 20 // smaller files may have any ratio
)

var (
	errTooManyMembers = fmt.Errorf("the archive exceeds the limit of %d files, or of %d MiB for their names: unpack it with unzip",
		maxMembers, maxZipDirectory>>20)
	errNestedArchive = errors.New("the archive contains another archive or a compressed file: unpack it with unzip")
)

func isZip(head []byte) bool {
	return bytes.HasPrefix(head, []byte("PK\x03\x04")) || bytes.HasPrefix(head, []byte("PK\x05\x06"))
}

// archive is a zip file.
type archive struct {
	file    *io.SectionReader
	budget  int64 // the bytes that may still be read, which bounds the memory for members
	members []*zip.File
}

func (a *archive) ReadAt(p []byte, offset int64) (int, error) {
	if a.budget -= int64(len(p)); a.budget < 0 {
		return 0, errTooManyMembers
	}
	return a.file.ReadAt(p, offset)
}

func openArchive(file *io.SectionReader) (*archive, error) {
	a := &archive{file: file, budget: maxZipDirectory}
	z, err := zip.NewReader(a, file.Size())
	switch {
	case a.budget < 0, err == nil && len(z.File) > maxMembers:
		return nil, errTooManyMembers
	case err != nil:
		return nil, fmt.Errorf("the zip archive or workbook is truncated or corrupt: %w", err)
	}
	a.members, a.budget = z.File, math.MaxInt64
	for _, f := range a.members {
		f.Name = strings.ReplaceAll(f.Name, `\`, "/") // as some programs for Windows write them
	}
	return a, nil
}

// find returns a member by its name in any case, or nil.
func (a *archive) find(name string) *zip.File {
	if at := slices.IndexFunc(a.members, func(f *zip.File) bool { return strings.EqualFold(f.Name, name) }); at >= 0 {
		return a.members[at]
	}
	return nil
}

// open returns the content of a member of up to limit bytes. fix is the advice in errors.
func (a *archive) open(f *zip.File, limit int64, fix string) (io.Reader, error) {
	const encrypted = 1
	name, size := textfile.Quote(f.Name), f.UncompressedSize64
	switch {
	case f.Flags&encrypted != 0:
		return nil, fmt.Errorf("%s is encrypted: %s", name, fix)
	case size > uint64(limit):
		return nil, fmt.Errorf("%s exceeds the limit of %s when unpacked: %s", name, human.Bytes(limit), fix)
	case size > minRatioSize && size/maxRatio > min(f.CompressedSize64, uint64(a.file.Size())):
		return nil, fmt.Errorf("%s exceeds the limit of %d times its packed size when unpacked: %s", name, maxRatio, fix)
	}
	in, err := f.Open() // holds no resources but memory
	if err != nil {
		return nil, fmt.Errorf("failed to open %s (%w): %s", name, err, fix)
	}
	return &decompressor{in: in, format: "zip"}, nil
}

// readZip reads a workbook, or one file of an archive.
func readZip(file *io.SectionReader, o Options, fn func(*Record) error) error {
	a, err := openArchive(file)
	switch {
	case err != nil:
		return err
	case a.find("[Content_Types].xml") != nil && a.find("_rels/.rels") != nil:
		return readWorkbook(a, o, fn)
	case a.find("mimetype") != nil && a.find("content.xml") != nil, a.find("Index/Document.iwa") != nil:
		return errors.New("the file is an OpenDocument or Numbers document: save it as .xlsx or CSV")
	case o.inArchive:
		return errNestedArchive
	}
	f, err := a.choose(o)
	if err != nil {
		return err
	}
	in, err := a.open(f, maxMemberSize, "unpack the archive with unzip")
	if err != nil {
		return err
	}
	o.Member, o.inArchive = "", true
	return read(f.Name, in, o, fn)
}

// choose returns the member that the options name, or else the only data file.
func (a *archive) choose(o Options) (*zip.File, error) {
	var names []string
	var matches []*zip.File
	for _, f := range a.members {
		isData := f.Mode().IsRegular() && !documentName.MatchString(path.Base(f.Name)) &&
			!slices.ContainsFunc(strings.Split(path.Clean("/"+f.Name), "/"), markerName.MatchString)
		if isData {
			names = append(names, displayName(f))
		}
		if o.Member == "" && isData || o.Member != "" && (f.Name == o.Member || displayName(f) == o.Member) {
			matches = append(matches, f)
		}
	}
	switch {
	case len(matches) == 1:
		return matches[0], nil
	case len(names) == 0:
		return nil, errors.New("the archive has no data files")
	case len(matches) == 0:
		return nil, fmt.Errorf("--member: there is no file %s; the files are: %s", textfile.Quote(o.Member), quoteAll(names))
	}
	return nil, fmt.Errorf("the archive has %d files (%s): select one with --member, or unpack it and load the directory", len(names), quoteAll(names))
}

// displayName returns a name that the user can type. One that is not UTF-8 is in code page 437 by
// the specification. Windows may have used another one, so the result must not become data.
func displayName(f *zip.File) string {
	if utf8.ValidString(f.Name) {
		return f.Name
	}
	name, _ := charmap.CodePage437.NewDecoder().String(f.Name) // every byte is valid
	return name
}

// quoteAll lists the first of some names for a message.
func quoteAll(names []string) string {
	const maxListed = 20
	var quoted []string
	for _, name := range names[:min(len(names), maxListed)] {
		quoted = append(quoted, textfile.Quote(name))
	}
	if len(names) > maxListed {
		quoted = append(quoted, "…")
	}
	return strings.Join(quoted, ", ")
}
