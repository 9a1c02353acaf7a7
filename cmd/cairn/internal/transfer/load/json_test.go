package load

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestCrossSlotJSONMSet(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCluster(t, 1)[0]
	if err := loadFile(t, target, "log", "JSON.MSET a $ [1] b $ [2] a $[0] 3\nJSON.MSET b $[0] 4 c $ null\n"); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"a": `$"[3]"`, "b": `$"[4]"`, "c": `$"null"`} {
		expect(t, target, "JSON.GET "+key, want)
	}
}

func TestLoadsCBOR(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	const fields = "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x04\x05\x05\xd8\x48\x42\xff\x07\x00"
	if err := loadFile(t, target, "dump.rdb", "REDIS0012\x07\x03doc"+fields+"\xff"+strings.Repeat("\x00", 8)); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "JSON.GET doc", `$"[-1,7]"`)
}

func TestScanReadsBinaryJSONAsText(t *testing.T) {
	testnode.Parallel(t)
	conn, err := wire.Dial(startJSONSource(t, map[string]string{"doc": `{"n":2}`, "expiring": "null", "secret": "1"}, ""))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	written := map[string]bool{}
	s := &scanner{started: true, yield: func(args []string) error {
		written[strings.Join(args, " ")] = true
		return nil
	}}
	if err := s.values(conn, 0, []string{"doc", "deleted", "expiring"}, "PEXPIRETIME"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`JSON.SET doc $ {"n":2}`, "JSON.SET expiring $ null", "PEXPIREAT expiring 4102444800000"} {
		if !written[want] {
			t.Errorf("%s is not among %v", want, written)
		}
	}
	wantError(t, s.values(conn, 0, []string{"secret"}, "PEXPIRETIME"), "NOPERM")
}
