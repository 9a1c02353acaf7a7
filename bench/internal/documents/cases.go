package documents

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// order returns a JSON object of about 125 bytes.
func order(i int) string {
	return fmt.Sprintf(`{"id":%d,"customer":"customer-%07d","total":%d.25,"paid":true,"tags":["new","gift"],"note":"leave at the door","count":0}`, i, i, i%1000)
}

// orders returns a document of about the given size, and the number of its orders.
func orders(size int) (text string, n int) {
	var b strings.Builder
	b.WriteString(`{"orders":[` + order(0))
	for n = 1; b.Len() < size-60; n++ {
		b.WriteString("," + order(n))
	}
	return b.String() + "]}", n
}

func (b *bench) smallDocuments(ctx context.Context) error {
	text, _ := orders(1024)
	keys := max(b.Requests/10, 1)
	for _, pair := range [][2][]string{
		{{"JSON.SET", "doc:__rand_int__", "$", text}, {"SET", "text:__rand_int__", text}},
		{{"JSON.GET", "doc:__rand_int__"}, {"GET", "text:__rand_int__"}},
	} {
		r, err := b.rates(ctx, load{b.cairn, keys, b.Requests, pair[0]}, load{b.cairn, keys, b.Requests, pair[1]}, load{b.rival, keys, b.Requests, pair[0]})
		if err != nil {
			return err
		}
		name := "`" + pair[0][0] + "` of 1 KiB, pipelined"
		b.row(name, perSecond(r[0]), fmt.Sprintf("`%s`: %.0f/s, ratio %.2f", pair[1][0], r[1], r[0]/r[1]), "0.5", r[0] >= r[1]/2)
		if b.rival != nil {
			b.row(name, perSecond(r[0]), b.versus(r[0], r[2]), "2", r[0] >= 2*r[2])
		}
	}
	return nil
}

func (b *bench) largeDocuments(ctx context.Context) error {
	for i, size := range []int{b.Records / 10, b.Records * 10} {
		text, n := orders(size)
		change := func(i int) []string {
			return []string{"JSON.NUMINCRBY", "doc", fmt.Sprintf("$.orders[%d].count", i*7919%n), "1"}
		}
		rival := b.rival
		if i > 0 {
			// The rival would rewrite the whole document for each change.
			rival = nil
		}
		if err := must([]string{"JSON.SET", "doc", "$", text}, b.cairn, rival); err != nil {
			return err
		}
		if err := harness.AwaitIdle(ctx, b.cairn); err != nil {
			return err
		}
		before, err := harness.InfoNumber(b.cairn, "everything", "log_end_offset")
		if err != nil {
			return err
		}
		ours, sent, err := b.sequential(b.cairn, b.Requests/10, change)
		if err != nil {
			return err
		}
		after, err := harness.InfoNumber(b.cairn, "everything", "log_end_offset")
		if err != nil {
			return err
		}
		// A plain SET is the baseline: every write includes a round trip and a commit.
		plain, _, err := b.sequential(b.cairn, b.Requests/10, func(i int) []string { return []string{"SET", "plain", strconv.Itoa(i)} })
		if err != nil {
			return err
		}
		compared := fmt.Sprintf("`SET`: %v", plain)
		if rival != nil {
			theirs, _, err := b.sequential(rival, 100, change)
			if err != nil {
				return err
			}
			compared += fmt.Sprintf("; %s: %v", b.rivalName, theirs)
		}
		logged := (after - before) / int64(sent)
		b.row(fmt.Sprintf("`JSON.NUMINCRBY` in %g MB, one client", float64(size)/1e6), fmt.Sprintf("%v, %d bytes of log", ours, logged),
			compared, "50 µs, 10 KiB", ours.latency <= 50*time.Microsecond && logged <= 10<<10)
	}
	return nil
}

func (b *bench) bloom(ctx context.Context) error {
	if err := must([]string{"BF.RESERVE", "filter", "0.01", strconv.Itoa(b.Records)}, b.cairn, b.rival); err != nil {
		return err
	}
	for i, name := range []string{"BF.ADD", "BF.EXISTS"} {
		r, err := b.rates(ctx, load{b.cairn, b.Records, b.Requests, []string{name, "filter", "item:__rand_int__"}})
		if err != nil {
			return err
		}
		compared := ""
		if b.rival != nil {
			theirs, _, err := b.sequential(b.rival, 30, func(i int) []string { return []string{name, "filter", strconv.Itoa(i)} })
			if err != nil {
				return err
			}
			compared = fmt.Sprintf("%s, one client: %v", b.rivalName, theirs)
		}
		target := []float64{60_000, 150_000}[i]
		b.row(fmt.Sprintf("`%s`, capacity %d, pipelined", name, b.Records), perSecond(r[0]), compared, perSecond(target), r[0] >= target)
	}
	return nil
}

// coldBloom looks up absent items in a filter of four times the memory limit. Adding billions of
// items would take hours, so it loads random bits: in a full filter, half of the bits are set.
func (b *bench) coldBloom(ctx context.Context) error {
	const bitsPerItem, chunk = 11.02, 1 << 20 // rounded down, so that the filter holds every chunk
	size := int(4 * b.MemoryLimit)
	if size == 0 {
		size = b.Records
	}
	if err := harness.CheckFreeSpace(b.Dir, 3*int64(size)); err != nil {
		return err
	}
	server := harness.CairnInCgroup("Cairn", b.binary, b.Args)
	n, stop, err := server.Start(b.Options, filepath.Join(b.Dir, "confined"))
	if err != nil {
		return err
	}
	defer stop()
	size = max(size/chunk, 1) * chunk
	if err := must([]string{"BF.RESERVE", "filter", "0.01", strconv.Itoa(int(float64(size)*8/bitsPerItem) + 10_000)}, n); err != nil {
		return err
	}
	fill := harness.Loader{Node: n, Clients: 1, Window: 2, Total: size / chunk, Random: chunk, Command: func(i int, bits []byte) []string {
		return []string{"BF.LOADCHUNK", "filter", strconv.Itoa(1 + (i+1)*chunk), string(bits)}
	}}
	if _, err := fill.Run(ctx); err != nil {
		return err
	}
	stored, err := server.Settle(ctx, n)
	if err != nil {
		return err
	}
	r, err := b.rates(ctx, load{n, 1 << 30, b.Requests / 10, []string{"BF.EXISTS", "filter", "absent:__rand_int__"}})
	if err != nil {
		return err
	}
	b.row(fmt.Sprintf("`BF.EXISTS` of absent items, %d MiB in %d MiB of memory", size>>20, b.MemoryLimit>>20),
		fmt.Sprintf("%.0f/s, %d MiB on disk", r[0], stored>>20), "", "4000/s", r[0] >= 4000)
	return nil
}

// sample returns the i-th sample of a counter that is scraped every second.
func sample(i int) (timestamp, value string) {
	return strconv.Itoa(1_700_000_000_000 + i*1000), strconv.Itoa(i*10 + i*i%7)
}

func (b *bench) series(ctx context.Context) error {
	if err := b.longSeries(ctx, b.cairn); err != nil {
		return err
	}
	count, total := max(b.Records/1000, 1), 4*b.Requests
	var rates []float64
	for round := range b.Rounds {
		took, err := harness.Loader{Node: b.cairn, Clients: b.Clients, Window: 16, Total: total, Command: func(i int, _ []byte) []string {
			i += round * total
			timestamp, value := sample(i / count)
			return []string{"TS.ADD", "series:" + strconv.Itoa(i%count), timestamp, value}
		}}.Run(ctx)
		if err != nil {
			return err
		}
		rates = append(rates, took.Rate(total))
	}
	rate := harness.Median(rates)
	b.row(fmt.Sprintf("`TS.ADD` over %d series, pipelined", count), perSecond(rate), "", "150000/s", rate >= 150_000)
	return nil
}

// longSeries measures the size of one long series in an otherwise empty store, and an aggregation.
func (b *bench) longSeries(ctx context.Context, n *testnode.Node) error {
	const batch = 1000
	if err := must([]string{"TS.CREATE", "long"}, n); err != nil {
		return err
	}
	fill := harness.Loader{Node: n, Clients: 1, Window: 4, Total: b.Records / batch, Command: func(i int, _ []byte) []string {
		args := []string{"TS.MADD"}
		for j := range batch {
			timestamp, value := sample(i*batch + j)
			args = append(args, "long", timestamp, value)
		}
		return args
	}}
	if _, err := fill.Run(ctx); err != nil {
		return err
	}
	stored, err := harness.CairnInCgroup("Cairn", b.binary, nil).Settle(ctx, n)
	if err != nil {
		return err
	}
	each := float64(stored) / float64(b.Records)
	b.row("stored bytes per sample of a counter", fmt.Sprintf("%.2f", each), "", "3", each <= 3)
	first, _ := sample(0)
	query := []string{"TS.RANGE", "long", first, "+", "ALIGN", "start", "AGGREGATION", "avg", strconv.Itoa(b.Records * 10)}
	took, _, err := b.sequential(n, 30, func(int) []string { return query })
	if err != nil {
		return err
	}
	b.row(fmt.Sprintf("`TS.RANGE`, `avg` of %d samples in 100 buckets", b.Records), took.String(), "", "30 ms", took.latency <= 30*time.Millisecond)
	return nil
}

func (b *bench) arrays(ctx context.Context) error {
	for _, command := range [][]string{{"ARSET", "array", "__rand_int__", strings.Repeat("x", b.ValueSize)}, {"ARGET", "array", "__rand_int__"}} {
		r, err := b.rates(ctx, load{b.cairn, b.Keys, 4 * b.Requests, command}, load{b.rival, b.Keys, 4 * b.Requests, command})
		if err != nil {
			return err
		}
		name := "`" + command[0] + "`, pipelined"
		if b.rival == nil {
			fmt.Fprintf(b.out, "| %s | %s | needs Redis 8.8 in `-against` | 0.8 | |\n", name, perSecond(r[0]))
			continue
		}
		b.row(name, perSecond(r[0]), b.versus(r[0], r[1]), "0.8", r[0] >= 0.8*r[1])
	}
	return nil
}
