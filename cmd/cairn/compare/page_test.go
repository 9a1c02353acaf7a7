package compare

import (
	"bufio"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestAllowanceDiscardsTheExcess(t *testing.T) {
	t.Parallel()
	element := "$100\r\n" + strings.Repeat("x", 100) + "\r\n"
	reply := "*2\r\n*3\r\n:7\r\n$-1\r\n$0\r\n\r\n*20\r\n" + strings.Repeat(element, 20)
	in := bufio.NewReaderSize(strings.NewReader(strings.Repeat(reply, 3)), 16)
	small, large := &allowance{limit: 500}, &allowance{limit: 5000}
	if v, err := small.read(in, 3); err != nil || !small.exceeded() || len(v.String()) > 500 {
		t.Errorf("got %v, %v", v, err)
	}
	got, err := large.read(in, 3)
	want, _ := wire.ReadValue(in)
	if err != nil || !got.Equal(want) || large.exceeded() || large.used.Load() != small.used.Load() {
		t.Errorf("got %v, %v after %d bytes, want %v after %d", got, err, large.used.Load(), want, small.used.Load())
	}
}

// TestUnevenElements compares collections whose large elements lie between many small ones, so that
// the average size misleads.
func TestUnevenElements(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartRedis(t), testnode.StartCairn(t)
	const elements, firstLarge, large = 3000, 1500, 10
	var commands []command
	for i := range elements {
		n, value := strconv.Itoa(i+1), "v"
		if i >= firstLarge && i < firstLarge+large {
			value = strings.Repeat("x", 200<<10)
		}
		commands = append(commands, command{"RPUSH", "list", value}, command{"HSET", "hash", n, value},
			command{"ZADD", "zset", n, n + value}, command{"XADD", "stream", n, "f", value})
	}
	send(t, source, commands...)
	send(t, target, commands...)
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}))

	// The test answers the reads of the list itself, to measure how much of each reply is retained.
	p, reads := &probe{typ: datatype.ByName["list"], key: "list", opts: &Options{}}, 0
	c := newClient(t.Context(), &side{Server: server(target)})
	defer c.close()
	if _, err := c.refresh(); err != nil {
		t.Fatal(err)
	}
	p.yield = func(struct{}) bool {
		reads++
		r := &p.pending[src][0]
		if err := c.do(0, []*request{r}); err != nil {
			t.Fatal(err)
		}
		if kept := len(strings.Join(r.reply.Strings(), "")); kept > 2*pageBytes {
			t.Errorf("%q: kept %d bytes", r.args, kept)
		}
		p.pending[dst][0].reply = r.reply
		return true
	}
	p.resize(1, elements)
	if f := p.compareList([2]int64{elements, elements}); f != nil || reads > 50 {
		t.Errorf("got %v after %d reads", f, reads)
	}

	changed := strings.Repeat("x", 200<<10-1) + "y"
	send(t, target, command{"LSET", "list", "1509", changed}, command{"HSET", "hash", "1505", changed}, command{"ZADD", "zset", "9999", "3000v"})
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), "value list", "value hash", "value zset")
}
