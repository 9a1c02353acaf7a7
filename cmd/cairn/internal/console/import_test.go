package console

import (
	"archive/zip"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func (v *testClient) upload(name, content string) importRequest {
	v.t.Helper()
	response := v.request(http.MethodPost, "import/upload?name="+name, nil, strings.NewReader(content))
	defer response.Body.Close()
	var out struct{ ID, Error string }
	if err := json.NewDecoder(response.Body).Decode(&out); err != nil || out.Error != "" {
		v.t.Fatal(err, out.Error)
	}
	return importRequest{File: out.ID}
}

// imports runs an import, and checks the job's final state and output.
func (v *testClient) imports(req importRequest, key, state, want string) (j jobState) {
	v.t.Helper()
	req.Key = key
	mustPost[m](v, "start", m{"id": mustPost[jobState](v, "plan", jobRequest{Kind: "import", Import: req}).ID})
	poll.Until(v.t, "the import ends", func() bool {
		j = mustPost[clusterView](v, "state", m{}).Jobs[0]
		return j.State != running
	})
	if j.State != state || !strings.Contains(strings.Join(j.Lines, "\n"), want) {
		v.t.Errorf("got %s: %q; want %s: %s", j.State, j.Lines, state, want)
	}
	return j
}

func TestImport(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	preview := func(req importRequest) importPreview { return mustPost[importPreview](v, "import/preview", req) }

	table := v.upload("products.csv", "id;name;price\n007;lamp;3\n8;old;4\n8;desk;5\n;none;6\n")
	table.Key, table.Index, table.TTL = "p:#{di}", "products", "1h"
	if p := preview(table); !strings.Contains(p.Error, "no column") || len(p.Advice.Columns) != 3 {
		t.Errorf("unknown column: got %+v", p)
	}
	table.Key, table.Partial = "p:#{id}", true
	if p := preview(table); p.Keys != 2 || p.Skipped != 2 || p.Partial || p.First[0].Word != "p:007" || !strings.HasPrefix(p.Index, "FT.CREATE products") {
		t.Errorf("got %+v", p)
	}
	v.expect("DBSIZE", "(integer) 0")
	if j := v.imports(table, table.Key, done, "line 5"); j.Skipped != 2 {
		t.Errorf("got %d skipped records", j.Skipped)
	}
	v.expect("FT.SEARCH products desk NOCONTENT", "1) (integer) 1\n2) \"p:8\"")
	v.expect("PERSIST p:8", "(integer) 1")

	// The preview ends before the error, but the import finds it before its first write.
	long := v.upload("long.jsonl", strings.Repeat("{\"a\":1}\n", 100_001)+"{\"a\":}\n")
	if p := preview(long); !p.Partial || p.Error != "" || len(p.First) != previewKeys {
		t.Errorf("long file: got %+v", p)
	}
	v.imports(long, "l:#{#}", failed, "line 100002")
	v.rejects("import/preview", table, "choose it again")

	if p := preview(v.upload("export.csv", "key,type,value\na,string,1\n")); !strings.Contains(strings.Join(p.Notes, ""), "an export") {
		t.Errorf("export: got %+v", p)
	}
	commands := v.upload("commands.txt", "FLUSHALL\nFLUSHDB\n")
	v.rejects("plan", jobRequest{Kind: "import", Import: commands}, "--key")
	v.imports(commands, "c:#{#}", done, "Imported 1 key")
	v.expect("DBSIZE", "(integer) 3")

	v.expect("ACL SETUSER reader on >secret %R~* +@all", "OK")
	v.token = mustPost[sessionInfo](v, "login", Account{"reader", "secret"}).Token
	v.rejects("import/preview", commands, "choose it again")
	v.imports(v.upload("a.json", `[{"a":1}]`), "a:#{a}", failed, "NOPERM")
	v.expect("DBSIZE", "(integer) 3")
}

func TestSecondImport(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	v.expect("HSET product:1 name old", "(integer) 1")
	v.expect("FT.CREATE products PREFIX 1 product: SCHEMA price NUMERIC", "OK")
	table := v.upload("products.csv", "id,price\n1,5\n2,free\n")
	if p := mustPost[importPreview](v, "import/preview", table); p.Advice.Key != "" || p.Choices.Update != "product:#{id}" || p.Advice.Index == "products" {
		t.Errorf("got the advice %+v, with the choices %+v", p.Advice, p.Choices)
	}
	table.Key = "product:#{id}"
	if p := mustPost[importPreview](v, "import/preview", table); !strings.Contains(p.Error, "rejects 1 record") {
		t.Errorf("got %+v for a record that the index rejects", p)
	}
	table.Partial = true
	if p := mustPost[importPreview](v, "import/preview", table); p.Counts.Replaced != 1 || !strings.Contains(strings.Join(p.Notes, ""), "rejects 1 record") {
		t.Errorf("got %+v", p)
	}
	v.imports(table, table.Key, done, "1 new, 1 replaced")

	table.Key = "product:#{#}"
	if p := mustPost[importPreview](v, "import/preview", table); !strings.Contains(p.Error, "--replace") {
		t.Errorf("got %+v for numbered keys that exist", p)
	}
	v.imports(table, table.Key, failed, "nothing was imported")
	table.Replace = true
	v.imports(table, table.Key, done, "0 new, 2 replaced")
}

func zipOf(files map[string]string) string {
	var out strings.Builder
	w := zip.NewWriter(&out)
	for name, content := range files {
		member, _ := w.Create(name)
		_, _ = io.WriteString(member, content)
	}
	_ = w.Close()
	return out.String()
}

func TestImportWorkbookAndArchive(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	const schema = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
	link := func(kind, id string) string {
		return `<Relationship Id="` + id + `" Type="` + schema + "/" + kind + `" Target="` + id + `.xml"/>`
	}
	text := func(s string) string { return `<c t="inlineStr"><is><t>` + s + "</t></is></c>" }
	archive, workbook := map[string]string{}, map[string]string{
		"[Content_Types].xml":        "<Types/>",
		"_rels/.rels":                "<Relationships>" + link("officeDocument", "xl/workbook") + "</Relationships>",
		"xl/_rels/workbook.xml.rels": "<Relationships>" + link("worksheet", "lamps") + link("worksheet", "desks") + "</Relationships>",
		"xl/workbook.xml":            `<workbook xmlns:r="` + schema + `"><sheets><sheet name="lamps" r:id="lamps"/><sheet name="desks" r:id="desks"/></sheets></workbook>`,
	}
	for _, name := range []string{"lamps", "desks"} {
		archive[name+".csv"] = "id,name\n1," + name + "\n"
		workbook["xl/"+name+".xml"] = "<worksheet><sheetData><row>" + text("id") + text("name") + "</row><row>" + text("1") + text(name) + "</row></sheetData></worksheet>"
	}
	for name, content := range map[string]string{"stock.xlsx": zipOf(workbook), "shop.zip": zipOf(archive)} {
		if p := mustPost[importPreview](v, "import/preview", v.upload(name, content[:len(content)/2])); p.Error == "" {
			t.Errorf("truncated %s: got %+v", name, p)
		}
		req := v.upload(name, content)
		if p := mustPost[importPreview](v, "import/preview", req); !strings.Contains(p.Error+strings.Join(p.Notes, ""), "desks") {
			t.Errorf("%s: the tables are not listed in %+v", name, p)
		}
		if name == "shop.zip" {
			req.Member = "desks.csv"
		} else {
			req.Sheet = "desks"
		}
		p := mustPost[importPreview](v, "import/preview", req)
		if p.Keys != 1 || !strings.HasSuffix(p.Advice.Key, "-desk:#{id}") {
			t.Fatalf("%s: got %+v, %+v", name, p, p.Advice)
		}
		v.imports(req, p.Advice.Key, done, "1 new, 0 replaced")
		v.expect("HGET "+p.First[0].Word+" name", `"desks"`)
	}
}

// TestUploadSpace checks that a discarded file stays readable, and counts toward the limit, for as
// long as it is in use.
func TestUploadSpace(t *testing.T) {
	testnode.Parallel(t)
	all, s := uploads{bySession: map[*session]*upload{}}, new(session)
	defer all.close()
	id, err := all.add(s, "", maxUploaded)
	if err != nil {
		t.Fatal(err)
	}
	err = all.use(s, id, func(u *upload) error {
		all.discard(s, id)
		if _, err := all.add(new(session), "", 1); err == nil {
			t.Error("the limit was exceeded")
		}
		_, err := io.ReadAll(u.file)
		return err
	})
	if err != nil || all.size != 0 {
		t.Errorf("got %v, with %d bytes still reserved", err, all.size)
	}
}

func TestFailedImportKeepsTheOldValue(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	v.expect("SET p:1 old", "OK")
	v.expect("ACL SETUSER limited on >secret ~* +@all -hset", "OK")
	v.token = mustPost[sessionInfo](v, "login", Account{"limited", "secret"}).Token
	v.imports(v.upload("products.csv", "id,name\n1,lamp\n"), "p:#{id}", failed, "hset")
	v.expect("GET p:1", `"old"`)
}
