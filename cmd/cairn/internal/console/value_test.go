package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestViewsOfTypes pages through a value of each type that has its own view.
func TestViewsOfTypes(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	numbered := func(format string) (text string) {
		for i := range 120 {
			text += fmt.Sprintf(format, i)
		}
		return text
	}
	for _, c := range []struct {
		writes, key   string
		rows          int
		lastRow, fact string
	}{
		{`JSON.SET small $ {"a":[1,null]}`, "small", 1, `{"a":[1,null]}`, ""},
		{"TS.CREATE ts LABELS room 7;TS.MADD" + numbered(" ts %d 1.5"), "ts", 120, "0|1.5", "labels: room 7"},
		{"ARMSET ar" + numbered(" %d000 x") + " 18446744073709551614 end", "ar", 121, "18446744073709551614|end", "count: 121"},
		{"BF.MADD bf a b", "bf", 0, "", "Number of items inserted: 2"},
		{"CF.ADD cf a", "cf", 0, "", "Number of items inserted: 1"},
		{"CMS.INITBYDIM cms 10 2;CMS.INCRBY cms a 5", "cms", 0, "", "count: 5"},
		{"TOPK.RESERVE top 3;TOPK.INCRBY top a 5 b 2", "top", 2, "b|2", "k: 3"},
		{"TDIGEST.CREATE td;TDIGEST.ADD td 1 2 3", "td", 10, "1|3", "Observations: 3"},
		{numbered(";VADD vs VALUES 2 3 4 e%03d NOQUANT SETATTR {}"), "vs", 120, "e119|3 4|{}", "quant-type: f32"},
		{numbered(";FT.SUGADD sug %03d 2 PAYLOAD p"), "sug", 120, "119|1|p", ""},
	} {
		for write := range strings.FieldsFuncSeq(c.writes, func(r rune) bool { return r == ';' }) {
			if reply, err := node.Do(strings.Fields(write)...); err != nil || reply.IsError() {
				t.Fatalf("%.40s: %v %v", write, reply, err)
			}
		}
		var rows []string
		facts := ""
		for from, more := "", true; more; more = from != "" {
			page := mustPost[value](v, "value", m{"key": []byte(c.key), "from": from})
			for _, row := range page.Rows {
				var cells []string
				for _, cell := range row {
					cells = append(cells, cell.Text)
				}
				rows = append(rows, strings.Join(cells, "|"))
			}
			for _, f := range page.Facts {
				facts += f.Name + ": " + f.Value.Text + "\n"
			}
			from = page.Next
		}
		if len(rows) != c.rows || c.rows > 0 && rows[c.rows-1] != c.lastRow || c.fact != "" && !strings.Contains(facts, c.fact+"\n") {
			t.Errorf("%s: got %d rows, ending in %.100q, and the properties\n%s", c.key, len(rows), rows[max(len(rows)-1, 0):], facts)
		}
	}
}
