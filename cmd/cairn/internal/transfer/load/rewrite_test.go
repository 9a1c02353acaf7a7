package load

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestRewriteStream(t *testing.T) {
	testnode.Parallel(t)
	for _, c := range []struct{ given, want, idmpRecord string }{
		{"XADD s 5-1 f v", "XADD s 5-1 f v", ""},
		{"XADD s MAXLEN ~ 10 LIMIT 5 IDMP p a 5-1 idmp v", "XADD s MAXLEN ~ 10 LIMIT 5 5-1 idmp v", "XIDMPRECORD s p a 5-1"},
		{"xadd s idmp maxlen * NOMKSTREAM 5-1 f v", "xadd s NOMKSTREAM 5-1 f v", "XIDMPRECORD s maxlen * 5-1"},
		{"XADD s IDMPAUTO p MINID 1-1 5-1 f v", "XADD s MINID 1-1 5-1 f v", "XIDMPRECORD s p " + string(rdb.AutoID([]string{"f", "v"})) + " 5-1"},
		{"XADD s IDMP p a * f v", "XADD s IDMP p a * f v", ""},
		{"XADD s IDMP p", "XADD s IDMP p", ""},
		{"XADD s MAXLEN = 10 LIMIT 5 5-1 limit 7", "XADD s MAXLEN = 10 5-1 limit 7", ""},
		{"XADD s limit 5 ACKED minid = 3-0 IDMP p a 5-1 f v", "XADD s ACKED minid = 3-0 5-1 f v", "XIDMPRECORD s p a 5-1"},
		{"XTRIM s MAXLEN = 10 LIMIT 5 DELREF", "XTRIM s MAXLEN = 10 DELREF", ""},
		{"XTRIM s MAXLEN = 10 LIMIT", "XTRIM s MAXLEN = 10 LIMIT", ""},
		{"XTRIM", "XTRIM", ""},
	} {
		got, idmpRecord := rewriteStream(strings.Fields(c.given))
		if strings.Join(got, " ") != c.want || strings.Join(idmpRecord, " ") != c.idmpRecord {
			t.Errorf("%s: got %q and %q", c.given, got, idmpRecord)
		}
	}
}

func TestDuplicateEntriesAreNotReplayed(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	const snapshot = "REDIS0012\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for _, c := range []struct{ name, file, length string }{
		{"log", "XADD s IDMPAUTO p 5-1 f v\nxadd s IDMPAUTO p * f v\n", ":1"},
		{"rewritten", "XADD s 5-1 f v\nXIDMPRECORD s p a 5-1\nXADD s IDMP p a * f v\n", ":1"},
		{"snapshot", snapshot + "#\nXADD s 5-1 f v\nXADD s IDMPAUTO p * f v\n", ":1"},
		{"hand-written", "XADD s IDMPAUTO p * f v\nXADD s IDMP p a * f w\n", ":2"},
	} {
		if err := loadFile(t, target, c.name, c.file); err != nil {
			t.Fatal(err)
		}
		expect(t, target, "XLEN s", c.length)
		run(t, target, "DEL s")
	}
}

func TestFieldsLast(t *testing.T) {
	testnode.Parallel(t)
	for given, want := range map[string]string{
		"HSETEX fields FNX FIELDS 1 fields v PXAT 7": "HSETEX fields FNX PXAT 7 FIELDS 1 fields v",
		"HPEXPIREAT h 7 fields 2 a nx GT":            "HPEXPIREAT h 7 GT fields 2 a nx",
		"HPEXPIREAT h 7 NX FIELDS 1 a":               "HPEXPIREAT h 7 NX FIELDS 1 a",
		"HGETEX h FIELDS -1 a":                       "HGETEX h FIELDS -1 a",
	} {
		args := strings.Fields(given)
		if got := strings.Join(fieldsLast(args, fieldWidths[args[0]]), " "); got != want {
			t.Errorf("%s: got %s", given, got)
		}
	}
}

func TestLastExpiryOnly(t *testing.T) {
	testnode.Parallel(t)
	for given, want := range map[string]string{
		"HSETEX h keepttl KEEPTTL FIELDS 1 f v":        "HSETEX h KEEPTTL FIELDS 1 f v",
		"HSETEX h px 1 FNX px 2 PXAT 3 FIELDS 1 ex 4":  "HSETEX h FNX PXAT 3 FIELDS 1 ex 4",
		"HSETEX keepttl EX 1 FIELDS 2 keepttl v px 10": "HSETEX keepttl EX 1 FIELDS 2 keepttl v px 10",
		"HSETEX h EX 1 EX":                             "HSETEX h EX 1 EX",
	} {
		if got := strings.Join(lastExpiryOnly(strings.Fields(given)), " "); got != want {
			t.Errorf("%s: got %s", given, got)
		}
	}
}

func TestFlushedSlots(t *testing.T) {
	testnode.Parallel(t)
	for given, want := range map[string][][2]int{
		"CLUSTER flushslot 7 ASYNC":      {{7, 7}},
		"TRIMSLOTS RANGES 2 100 200 3 4": {{3, 4}, {100, 200}},
		"TRIMSLOTS RANGES 1 x 4":         nil,
		"CLUSTER INFO":                   nil,
	} {
		args := strings.Fields(given)
		if got := flushedSlots(args[0], args); (got == nil) != (want == nil) || got != nil && !slices.Equal(got.Ranges, want) {
			t.Errorf("%s: got %v", given, got)
		}
	}
}
