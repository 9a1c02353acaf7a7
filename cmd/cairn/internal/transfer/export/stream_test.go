package export

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestStreamedValues(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t, "--proto-max-bulk-len", "1mb")
	c := openClient(t, node)
	element := ` "` + strings.Repeat("x", 1000) + `"`
	for _, command := range []string{
		"JSON.SET k:json $ []", "JSON.ARRAPPEND k:json $" + strings.Repeat(element, 1200), "PEXPIREAT k:json 4102444800000",
		"CMS.INITBYDIM k:cms 1000 2", "CMS.INCRBY k:cms a 7", "TOPK.RESERVE k:topk 3", "TOPK.ADD k:topk a", "SET k:text v",
	} {
		ask(t, c, 0, command)
	}
	state := func() (text string) {
		for _, query := range []string{"JSON.GET k:json", "PEXPIRETIME k:json", "DUMP k:cms", "DUMP k:topk", "GET k:text"} {
			text += ask(t, c, 0, query)
		}
		return text
	}
	large := func(name, typ string) keytool.Key { return keytool.Key{Name: name, Type: typ, Bytes: 1 << 30} }

	// The document exceeds the limit of DUMP. The types are those of an earlier scan.
	var out bytes.Buffer
	w := record.NewWriter(&out, record.JSONL)
	r := newLiveReader(c, record.CSV, false, w.Write)
	for _, k := range []keytool.Key{
		large("k:json", record.TypeJSON), large("k:cms", "CMSk-TYPE"), large("k:topk", "TopK-TYPE"),
		large("k:deleted", record.TypeJSON), large("k:text", record.TypeJSON), large("k:text", "CMSk-TYPE"),
	} {
		check(t, r.key(t.Context(), 0, k))
	}
	check(t, w.Close())
	want := state()
	mustCairn(t, "FLUSHALL\n", "load", node.Addr(), "--replace")
	mustCairn(t, out.String(), "load", node.Addr())
	if got := state(); got != want {
		t.Errorf("got %.200s, want %.200s", got, want)
	}

	// A repeated request would emit the first parts twice.
	calls := 0
	r = newLiveReader(c, record.CSV, false, func(*record.Record) error {
		calls++
		return io.ErrClosedPipe
	})
	if err := r.key(t.Context(), 0, large("k:json", record.TypeJSON)); !errors.Is(err, io.ErrClosedPipe) || calls != 1 {
		t.Errorf("got %v after %d records", err, calls)
	}
	if got := ask(t, c, 0, "GET k:text"); got != `$"v"` {
		t.Errorf("after an abandoned reply: got %.100s", got)
	}
}
