package dataset

import (
	"bufio"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// A workbook is a zip archive of XML parts that refer to each other (ECMA-376). Its cells refer to
// a table of shared strings, and only a cell's style distinguishes a date from a number.

// Limits of the unpacked parts of a workbook, in bytes.
const (
	maxSheetSize    = 2 << 30 // also for the shared strings
	maxMetadataSize = 32 << 20
)

// workbook has the data that is needed to interpret the cells of any sheet.
type workbook struct {
	archive      *archive
	sheets       []sheet
	formats      []numberFormat // by style
	strings      sharedStrings
	date1904     bool
	uncalculated bool // the writer has asked Excel to calculate all formulas
}

type sheet struct {
	name, part string
	hidden     bool
}

func corruptWorkbook(format string, args ...any) error {
	return fmt.Errorf("the workbook is corrupt: "+format, args...)
}

func readWorkbook(a *archive, o Options, fn func(*Record) error) error {
	if err := o.allowOnly("a workbook", "--header", "--sheet"); err != nil {
		return err
	}
	w := &workbook{archive: a, strings: sharedStrings{free: sharedStringMemory}}
	defer w.strings.close()
	if err := w.load(); err != nil {
		return err
	}
	s, err := w.choose(o)
	if err != nil {
		return err
	}
	return w.readSheet(s, o, fn)
}

func (w *workbook) open(part string, limit int64) (*xmlStream, error) {
	in, err := w.openText(part, limit)
	if err != nil {
		return nil, err
	}
	return newXMLStream(in), nil
}

func (w *workbook) openText(part string, limit int64) (*bufio.Reader, error) {
	f := w.archive.find(part)
	if f == nil {
		return nil, corruptWorkbook("%s is missing", textfile.Quote(part))
	}
	in, err := w.archive.open(f, limit, "save the sheet as CSV")
	if err != nil {
		return nil, err
	}
	text, _ := textfile.Decode(bufio.NewReader(in), "")
	return text, nil
}

// relationships are the references from one part to others.
type relationships struct {
	byType     map[string]string // by the last element of the type's URL
	worksheets map[string]string // by ID
}

// relationshipsOf returns those of the archive itself if part is empty.
func (w *workbook) relationshipsOf(part string) (relationships, error) {
	all := relationships{map[string]string{}, map[string]string{}}
	dir, name := path.Split(part)
	in, err := w.open(dir+"_rels/"+name+".rels", maxMetadataSize)
	if err != nil {
		return all, err
	}
	err = in.each("Relationship", func(e xml.StartElement) error {
		target, absolute := strings.CutPrefix(attribute(e, "Target"), "/")
		if !absolute {
			target = path.Join(dir, target)
		}
		if kind := path.Base(attribute(e, "Type")); kind == "worksheet" {
			all.worksheets[attribute(e, "Id")] = target
		} else {
			all.byType[kind] = target
		}
		return nil
	})
	return all, err
}

// load reads everything but the sheets.
func (w *workbook) load() error {
	root, err := w.relationshipsOf("")
	if err != nil {
		return err
	}
	main := root.byType["officeDocument"]
	if err := w.checkType(main); err != nil {
		return err
	}
	parts, err := w.relationshipsOf(main)
	if err != nil {
		return err
	}
	if err := w.loadSheets(main, parts.worksheets); err != nil {
		return err
	}
	if styles := parts.byType["styles"]; styles != "" {
		if err := w.loadFormats(styles); err != nil {
			return err
		}
	}
	// Some writers refer to the shared strings even if there are none.
	part := cmp.Or(parts.byType["sharedStrings"], path.Join(path.Dir(main), "sharedStrings.xml"))
	if w.archive.find(part) == nil {
		return nil
	}
	in, err := w.open(part, maxSheetSize)
	if err != nil {
		return err
	}
	return w.strings.load(in)
}

// checkType fails unless the main part of the package is a workbook in XML.
func (w *workbook) checkType(main string) error {
	other := errors.New("the file is a binary workbook or another Office document: save it as .xlsx or CSV")
	if main == "" || Ext(main) == ".bin" {
		return other
	}
	in, err := w.open(main, maxSheetSize)
	if err != nil {
		return err
	}
	root, err := in.find()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if root.Name.Local != "workbook" {
		return other
	}
	return nil
}

// loadSheets reads the list of sheets and their settings. It consumes worksheets, so that the list
// cannot be longer than that map.
func (w *workbook) loadSheets(main string, worksheets map[string]string) error {
	in, err := w.open(main, maxMetadataSize)
	if err != nil {
		return err
	}
	return in.eachInSection(func(section string, e xml.StartElement) {
		switch id := attribute(e, "id"); {
		case section == "workbookPr":
			w.date1904 = isTrue(attribute(e, "date1904"))
		case section == "calcPr":
			w.uncalculated = isTrue(attribute(e, "fullCalcOnLoad"))
		case section == "sheets" && worksheets[id] != "": // not a chart
			w.sheets = append(w.sheets, sheet{attribute(e, "name"), worksheets[id], cmp.Or(attribute(e, "state"), "visible") != "visible"})
			delete(worksheets, id)
		}
	})
}

// choose returns the sheet that the options name, or else the only visible one that has values.
func (w *workbook) choose(o Options) (chosen sheet, err error) {
	var names, filled []string
	for _, s := range w.sheets {
		names = append(names, s.name)
	}
	if o.Sheet != "" {
		if at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, o.Sheet) }); at >= 0 {
			return w.sheets[at], nil
		}
		if n, _ := strconv.Atoi(o.Sheet); n > 0 && n <= len(names) {
			return w.sheets[n-1], nil
		}
		return sheet{}, fmt.Errorf("--sheet: there is no sheet %s; the sheets are: %s", textfile.Quote(o.Sheet), quoteAll(names))
	}
	const maxProbed = 20 // an empty sheet must be read to its end
	for i, s := range w.sheets {
		if s.hidden {
			o.Note(fmt.Sprintf("ignored: the hidden sheet %s, which --sheet can select", textfile.Quote(s.name)))
			continue
		}
		if i < maxProbed {
			// An error is reported when the sheet is read.
			if rows, err := w.sample(s, 0, 1); len(rows) == 0 && err == nil {
				continue
			}
		}
		chosen, filled = s, append(filled, s.name)
	}
	switch len(filled) {
	case 0:
		return sheet{}, errors.New("the workbook is empty")
	case 1:
		return chosen, nil
	}
	return sheet{}, fmt.Errorf("the workbook has %d sheets (%s): select one with --sheet", len(filled), quoteAll(filled))
}
