package dataset

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const emptyGzip = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03\x03\x00\x00\x00\x00\x00\x00\x00\x00\x00"

func TestFiles(t *testing.T) {
	for _, test := range []struct{ files, path, want string }{
		{"y=2/a.csv _y=1/b.csv.gz _SUCCESS .a.csv.crc .git/x ~$a.csv", "", "[] [_y=1/b.csv.gz y=2/a.csv] <nil>"},
		{"a.csv _temporary/b.csv", "", `[ignored: "_temporary", which has the files of an unfinished write] [a.csv]`},
		{"a.csv _schema.json", "", `not a data file] [a.csv] <nil>`},
		{"a.csv _b.csv", "", `"_b.csv" is skipped, as in Hive and Spark, because its name starts with _; pass --partial`},
		{"a.csv _old/b.csv", "", `"_old" is skipped`},
		{"000000_0 README.md", "", `not a data file] [000000_0]`},
		{"a.csv empty.csv.gz", "", `is empty] [a.csv]`},
		{"empty.parquet", "", "[] [empty.parquet]"},
		{"a.csv a.parquet", "", "different extensions"},
		{"_SUCCESS", "", "no data files"},
		{"a/loop", "", "a link to a directory that contains it"},
		{"t/_delta_log/0.json t/a.parquet", "", `[] "t" is a Delta Lake table`},
		{"t/_delta_log/0.json t/y=1/a.parquet", "t/y=1/a.parquet", "export it as plain Parquet first; pass --partial"},
		{"t/metadata/v1.metadata.json t/data/y=1/a.parquet", "t/data/y=1", `[] "t" is an Iceberg table`},
		{".hoodie/x a.parquet", "", "Hudi"},
	} {
		dir, tree := t.TempDir()+"/", fstest.MapFS{}
		for name := range strings.FieldsSeq(test.files) {
			switch tree[name] = (&fstest.MapFile{Data: []byte("..")}); {
			case strings.HasPrefix(name, "empty"):
				tree[name].Data = []byte(emptyGzip)
			case strings.HasSuffix(name, "loop"):
				tree[name].Mode = os.ModeSymlink
			}
		}
		if err := os.CopyFS(dir, tree); err != nil {
			t.Fatal(err)
		}
		var notes []string
		files, err := Files(dir+test.path, nil, func(text string) { notes = append(notes, text) })
		wantText(t, strings.ReplaceAll(fmt.Sprint(notes, files, err), dir, ""), test.want)
	}
}

func TestFileLimit(t *testing.T) {
	l := listing{files: slices.Repeat([]string{"a"}, maxFiles-1)}
	if err := l.add("testdata/read", nil); err != nil {
		t.Fatal(err)
	}
	wantText(t, fmt.Sprint(l.add("testdata/read", nil)), "more than 100000 files")
}
