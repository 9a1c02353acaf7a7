package dataset

import (
	"archive/zip"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// zipOf stores files without compression. raw are further entries, with the content "id\n1\n".
func zipOf(t testing.TB, files map[string]string, raw ...zip.FileHeader) string {
	var b strings.Builder
	z := zip.NewWriter(&b)
	must := func(w io.Writer, err error) io.Writer {
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		_, _ = io.WriteString(must(z.CreateHeader(&zip.FileHeader{Name: name})), files[name])
	}
	for _, h := range raw {
		h.CompressedSize64 = 5
		_, _ = io.WriteString(must(z.CreateRaw(&h)), "id\n1\n")
	}
	must(nil, z.Close())
	return b.String()
}

func TestZip(t *testing.T) {
	type files = map[string]string
	one := zipOf(t, files{"y=1/": "", "y=1/a.csv": "id\n777\n", "README.md": "x", "__MACOSX/._a.csv": "x"})
	two := zipOf(t, files{"a.csv": "id\n1\n", "b.json": `{"id":2}`})
	many, long := files{}, files{}
	for i := range maxMembers + 1 {
		many[strconv.Itoa(i)] = ""
	}
	for i := range maxZipDirectory>>15 + 1 {
		long[strconv.Itoa(i)+strings.Repeat("x", 1<<15)] = ""
	}
	for _, test := range []struct{ file, member, want string }{
		{one, "", `{"id":"777","y":"1"}`},
		{zipOf(t, files{"y=\x81/a.csv": "id\n3\n"}), "", `error: the directory "y=\x81" adds no column`},
		{two, "", `2 files ("a.csv", "b.json"): select one with --member`},
		{two, "b.json", `{"id":2}`},
		{zipOf(t, files{"M\x81ller.csv": "id\n3\n", "b": ""}), "", `"Müller.csv"`},
		{zipOf(t, files{"M\x81ller.csv": "id\n3\n", "b": ""}), "Müller.csv", `{"id":"3"}`},
		{two, "c", `there is no file "c"`},
		{"id\n1\n", "a", "--member does not apply"},
		{zipOf(t, files{"a": string(parquetFixture(t, "int96"))}), "", "1500-01-02"},
		{zipOf(t, files{"a": zipOf(t, workbookParts(false, "id\n5"))}), "", `{"id":5}`},
		{zipOf(t, files{"a": one}), "", "another archive"},
		{zipOf(t, files{"a": emptyGzip}), "", "a compressed file"},
		{zipOf(t, files{"mimetype": "", "content.xml": ""}), "", "OpenDocument"},
		{zipOf(t, nil), "", "no data files"},
		{one[:len(one)-9], "", "truncated"},
		{strings.Replace(one, "777", "778", 1), "", "checksum"},
		{zipOf(t, many), "", "limit of 10000 files"},
		{zipOf(t, long), "", "MiB for their names"},
		{zipOf(t, nil, zip.FileHeader{Name: "a", Flags: 1}), "", "encrypted"},
		{zipOf(t, nil, zip.FileHeader{Name: "a", Method: 9}), "", "unsupported compression"},
		{zipOf(t, nil, zip.FileHeader{Name: "a", UncompressedSize64: 3}), "", "not a valid zip file"},
		{zipOf(t, nil, zip.FileHeader{Name: "a", UncompressedSize64: maxMemberSize + 1}), "", "limit of 16"},
		{zipOf(t, nil, zip.FileHeader{Name: "a", UncompressedSize64: minRatioSize + 1}), "", "200 times"},
	} {
		wantText(t, describe("", sectionOf([]byte(test.file)), Options{Member: test.member}, false), test.want)
	}
}
