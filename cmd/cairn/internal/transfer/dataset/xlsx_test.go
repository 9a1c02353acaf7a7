package dataset

import (
	"archive/zip"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

// sheetXML converts lines of cells that are separated by "|". A cell is XML, a number with an
// optional @STYLE, or text.
func sheetXML(text string) string {
	out := "<worksheet><sheetData>"
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "<mergeCell") {
			return out + "</sheetData>" + line + "</worksheet>"
		}
		out += "<row>"
		for cell := range strings.SplitSeq(strings.TrimSpace(line), "|") {
			number, style, _ := strings.Cut(cell, "@")
			switch _, err := strconv.ParseFloat(number, 64); {
			case strings.HasPrefix(cell, "<"):
				out += cell
			case err == nil || cell == "":
				out += fmt.Sprintf(`<c s="0%s"><v>%s</v></c>`, style, number)
			default:
				out += `<c t="inlineStr"><is><t>` + cell + "</t></is></c>"
			}
		}
		out += "</row>"
	}
	return out + "</sheetData></worksheet>"
}

// workbookParts returns a workbook with the sheets S1, S2 and so on, of which S3 is hidden. The
// styles from 1 are a date, a timestamp, a time, a duration, two decimals and five digits.
func workbookParts(date1904 bool, sheets ...string) map[string]string {
	const (
		schemas = "http://schemas.openxmlformats.org/"
		types   = schemas + "officeDocument/2006/relationships"
		xmlns   = ` xmlns="` + schemas + `spreadsheetml/2006/main" xmlns:r="` + types + `"`
		start   = `<Relationships xmlns="` + schemas + `package/2006/relationships">`
	)
	link := func(kind, target string) string {
		return fmt.Sprintf(`<Relationship Id=%q Type="%s/%s" Target=%q/>`, target, types, kind, target)
	}
	parts := map[string]string{
		"[Content_Types].xml": "",
		"_rels/.rels":         start + link("officeDocument", "xl/workbook.xml") + "</Relationships>",
		"xl/texts.xml":        `<sst><si><r><t>a </t></r><r><t>b</t></r><rPh><t>c</t></rPh></si><si><t>_x000D__x005F_x0041_</t></si></sst>`,
		"xl/styles.xml": `<styleSheet` + xmlns + `><numFmts><numFmt numFmtId="164" formatCode="00000"/></numFmts><cellXfs><xf/><xf numFmtId="14"/>
			<xf numFmtId="22"/><xf numFmtId="21"/><xf numFmtId="46"/><xf numFmtId="2"/><xf numFmtId="164"/></cellXfs></styleSheet>`,
	}
	list, links := "", link("styles", "styles.xml")+link("sharedStrings", "/xl/texts.xml")
	for i, text := range sheets {
		name := "S" + strconv.Itoa(i+1)
		list += fmt.Sprintf(`<sheet name=%q r:id=%[1]q state=%q/>`, name, map[int]string{2: "hidden"}[i])
		parts["xl/"+name], links = sheetXML(text), links+link("worksheet", name)
	}
	parts["xl/_rels/workbook.xml.rels"] = start + links + "</Relationships>"
	parts["xl/workbook.xml"] = fmt.Sprintf(`<workbook%s><workbookPr date1904="%t"/><sheets>%s</sheets><calcPr fullCalcOnLoad="1"/></workbook>`,
		xmlns, date1904, list)
	return parts
}

func TestWorkbookErrors(t *testing.T) {
	for _, test := range []struct{ part, content, want string }{
		{"xl/S1", strings.TrimSuffix(sheetXML("id\n1"), "</sheetData></worksheet>"), "unexpected EOF"},
		{"xl/S1", `<row r="1048577"/>`, "limit of 1048576 rows"},
		{"xl/S1", sheetXML(`<c r="XFD1"/>|1`), "limit of 16384 columns"},
		{"xl/S1", sheetXML(`1|<c r="A1"/>`), "out of order"},
		{"xl/S1", sheetXML(`<c t="s"><v>2</v></c>`), "no shared string"},
		{"xl/S1", sheetXML(`<c><v>x</v></c>`), "not a number"},
		{"xl/S1", strings.Repeat("<a>", 200), "nested deeper"},
		{"xl/S1", "<row" + strings.Repeat(` a=""`, 1001) + "/>", "more than 1000 attributes"},
		{"xl/S1", "<row" + strings.Repeat(` a=""`, 1<<18) + "/>", "limit of 1 MiB"},
		{"xl/texts.xml", "<si>" + strings.Repeat("<t>"+strings.Repeat("x", MaxRecord/32)+"</t>", 33), "longer than 16 MiB"},
		{"xl/styles.xml", "<styleSheet>", "corrupt"},
		{"xl/texts.xml", "<si><t>" + strings.Repeat("x", MaxRecord/99) + "</t></si>", "row 1: the record is longer"},
		{"xl/workbook.xml", "<workbook", "corrupt"},
		{"_rels/.rels", "", "another Office document"},
	} {
		parts := workbookParts(false, strings.Repeat(`<c t="s"><v>0</v></c>`, 100))
		parts[test.part] = test.content
		wantText(t, describe("", sectionOf([]byte(zipOf(t, parts))), Options{}, false), test.want)
	}
	for part, limit := range map[string]uint64{"xl/S1": maxSheetSize, "xl/texts.xml": maxSheetSize, "xl/styles.xml": maxMetadataSize} {
		parts := workbookParts(false, "id")
		delete(parts, part)
		file := zipOf(t, parts, zip.FileHeader{Name: part, UncompressedSize64: limit + 1})
		wantText(t, describe("", sectionOf([]byte(file)), Options{}, false), "B when unpacked")
	}
	file := strings.Replace(zipOf(t, workbookParts(false, "id\n777")), "777", "778", 1)
	wantText(t, describe("", sectionOf([]byte(file)), Options{}, false), "checksum")
}

func TestSharedStringsSpill(t *testing.T) {
	const count = 200
	text := ""
	for i := range count {
		text += "<si><t>" + strings.Repeat("é", i) + "</t></si>"
	}
	s := sharedStrings{free: 100}
	defer s.close()
	if err := s.load(newXMLStream(strings.NewReader(text))); err != nil || len(s.cached) != 2 {
		t.Fatalf("%d strings in memory, %v", len(s.cached), err)
	}
	for i := range count {
		if got, err := s.get(strconv.Itoa(i)); got != strings.Repeat("é", i) || err != nil {
			t.Fatalf("string %d: got %q, %v", i, got, err)
		}
	}
}

func TestNumberFormats(t *testing.T) {
	for want, codes := range map[formatKind][]string{
		plainFormat:  {"General", "Standard", "@", "0.00E+00", `0 "days"`, `[Red]#,##0.00\ \m`, "0.00 USD", "[$USD] General", ";;;", "General;d", "[>9]0;d", "0 mm", "00.00", "Allmänt"},
		paddedFormat: {"00000", `000\-00`},
		dateFormat: {"YYYY-MM-DD", "[$-F800]dddd, mmmm dd", "mmm", `d "hs";@`, `[=0]"";d/m/yy`, "[<1]-;yyyy", `[$-411]ggge"年"`, "(aaa)",
			"[<9]0;d", "dd/mm/20yy", "JJJJ", "ДД.ММ.ГГГГ", "[$-F800]"},
		clockFormat:     {"h:mm AM/PM", "mm:ss.000", "[=0];h:mm"},
		timestampFormat: {`yyyy-mm-dd\Thh:mm:ss.000`},
		durationFormat:  {"[hh]:mm"},
	} {
		for _, code := range codes {
			if got := parseNumberFormat(code).sectionFor(45351).kind; got != want {
				t.Errorf("%s: got %d, want %d", code, got, want)
			}
		}
	}
}

func TestLeadingZeros(t *testing.T) {
	for _, test := range []struct{ code, value, want string }{
		{"00000", "501", "00501"},
		{"00000;@", "1234567", "1234567"},
		{`000\-00\-0000`, "1234567", "001-23-4567"},
		{`"INV-"0000`, "7", "INV-0007"},
		{`0#" "##" "##`, "12345", "01 23 45"},
		{`[<=99999]00000;00000-0000`, "501", "00501"},
		{`[<=99999]00000;00000-0000`, "5011234", "00501-1234"},
		{"00000", "1.5", "1.5"},
		{"#,##0", "1234", "1234"},
	} {
		if f, _, err := new(workbook).number(test.value, parseNumberFormat(test.code)); f.Text != test.want || err != nil {
			t.Errorf("%+v: got %q, %v", test, f.Text, err)
		}
	}
}

func TestWorkbookInAnyDirectory(t *testing.T) {
	parts := map[string]string{}
	for name, content := range workbookParts(false, "id\n"+`<c t="s"><v>0</v></c>`) {
		parts[strings.Replace(name, "xl/", "book/", 1)] = strings.ReplaceAll(content, "xl/", "book/")
	}
	wantText(t, describe("", sectionOf([]byte(zipOf(t, parts))), Options{}, false), `{"id":"a b"}`)
	parts["book/workbook.xml"] = "<document/>"
	wantText(t, describe("", sectionOf([]byte(zipOf(t, parts))), Options{}, false), "another Office document")
}

// LibreOffice 7.4 has calculated and saved this workbook.
func TestLibreOfficeWorkbook(t *testing.T) {
	file, err := os.ReadFile("testdata/libreoffice.xlsx")
	if err != nil {
		t.Fatal(err)
	}
	got := describe("", sectionOf(file), Options{}, false)
	wantText(t, got, `{"id":1,"text":" a\nb_x0041_ ","zip":"00501","day":"2030-01-31","at":"2030-01-31T23:59:59","clock":"12:30:00",`+
		`"span":"36:00:00","ok":true,"sum":19.9,"joined":"00501x","error":"#DIV/0!","empty":null}`)
	wantText(t, got, `{"id":2,"text":"中😀<&","zip":"7","day":"1850-03-01","at":"1850-03-01T06:00:00","clock":"00:00:00",`)
}

func TestWorkbookMetadataThatAffectsNoValue(t *testing.T) {
	const sheet = "day\n43889@1"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(`<?xml version="1.0" encoding="UTF-16"?>`+sheetXML(sheet), ""), "\x00") + "\x00"
	for _, test := range []struct{ part, from, to string }{
		{"xl/workbook.xml", "<sheets>", `<bookViews><workbookView windowWidth="0.5"/></bookViews><sheets>`},
		{"xl/workbook.xml", "</sheets>", `</sheets><extLst><ext><workbookPr/></ext></extLst>`},
		{"xl/workbook.xml", "</sheets>", `<sheet name="again" r:id="S1"/></sheets>`},
		{"xl/styles.xml", "<cellXfs>", `<fonts><font><sz val="10,5"/></font></fonts><cellStyleXfs><xf/></cellStyleXfs><cellXfs>`},
		{"xl/styles.xml", "</cellXfs>", `</cellXfs><dxfs><dxf><numFmt numFmtId="14" formatCode="0"/></dxf></dxfs>`},
		{"xl/styles.xml", "<xf/>", `<AlternateContent><Choice><xf/></Choice><Fallback><xf/></Fallback></AlternateContent>`},
		{"xl/S1", sheetXML(sheet), utf16},
	} {
		parts := workbookParts(true, sheet)
		parts[test.part] = strings.Replace(parts[test.part], test.from, test.to, 1)
		wantText(t, describe("", sectionOf([]byte(zipOf(t, parts))), Options{}, false), `{"day":"2024-02-29"}`)
	}
}
