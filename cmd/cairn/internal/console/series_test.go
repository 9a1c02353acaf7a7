package console

import (
	"fmt"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestChart(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	v.expect("TS.CREATE ts", "OK")
	line := "TS.MADD"
	for i := range 2000 {
		line += fmt.Sprintf(" ts %d %d", 1000*i, i)
	}
	v.run(line)
	for want, req := range map[string]m{
		"400 per 5000 from [[0 2 0 4]]": {},
		"3 per 0 from [[1997000 1997]]": {"last": 2000},
		"2 per 0 from [[1000 1]]":       {"from": 1, "to": 2000},
		"0 per 0 from []":               {"from": 1 << 50},
	} {
		req["key"] = []byte("ts")
		c := mustPost[chart](v, "chart", req)
		if got := fmt.Sprint(len(c.Points), " per ", c.Bucket, " from ", c.Points[:min(1, len(c.Points))]); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	v.rejects("chart", m{"key": []byte("ts"), "from": 2, "to": 1}, "ends before")
}
