package transfer

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// Targets for loading a table.
const (
	minTableRatio  = 0.7 // of the rate for the same data as commands
	maxTableMemory = 256 << 20
)

// tableLoad is one way to load the rows, with its measurements.
type tableLoad struct {
	name                      string
	args                      []string
	rates, loaderCPU, nodeCPU []float64
	peak                      int64 // the loader's RSS, in bytes
}

// Import compares cairn load --key on a CSV file with a load of the same data as RESP commands.
func Import(ctx context.Context, o harness.Options, binary string) error {
	o.Records = cmp.Or(o.Records, 10_000_000)
	fmt.Println("| input | rows/s | ratio | CPU per row, µs: loader / node | loader's peak RSS, MiB | result |\n|---|---|---|---|---|---|")
	for as := range strings.SplitSeq(cmp.Or(o.Tests, "hash,json"), ",") {
		if as != "hash" && as != "json" {
			return fmt.Errorf("unknown test %q: expected hash or json", as)
		}
		table, commands := filepath.Join(o.Dir, "products.csv"), filepath.Join(o.Dir, "commands")
		if err := writeProducts(table, commands, as, o.Records); err != nil {
			return err
		}
		loads := []*tableLoad{
			{name: "commands for " + as, args: []string{commands}},
			{name: "CSV as " + as, args: []string{table, "--key", "product:#{id}", "--as", as}},
		}
		for i := range o.Rounds * len(loads) {
			if err := loads[i%len(loads)].measure(ctx, binary, o); err != nil {
				return err
			}
		}
		for _, l := range loads {
			rate := harness.Median(l.rates)
			ratio := rate / harness.Median(loads[0].rates)
			fmt.Printf("| %s | %.0f | %.2f | %.1f / %.1f | %d | %s |\n", l.name, rate, ratio, harness.Median(l.loaderCPU),
				harness.Median(l.nodeCPU), l.peak>>20, harness.Verdict(ratio >= minTableRatio && l.peak <= maxTableMemory))
		}
	}
	return nil
}

// writeProducts writes the same rows as a table and as commands.
func writeProducts(tablePath, commandsPath, as string, rows int) error {
	var files [2]*bufio.Writer
	for i, path := range []string{tablePath, commandsPath} {
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		defer f.Close()
		files[i] = bufio.NewWriterSize(f, 1<<20)
	}
	table, commands, random := files[0], files[1], rand.New(rand.NewPCG(1, 1))
	table.WriteString("id,name,category,price,stock,zip\n")
	for i := range rows {
		id, name, category := strconv.Itoa(i), fmt.Sprintf("Table, model %x", random.Uint32()), fmt.Sprint("group-", random.IntN(40))
		price, stock, zip := fmt.Sprint(random.IntN(500), ".95"), strconv.Itoa(random.IntN(1000)), fmt.Sprintf("%05d", random.IntN(100_000))
		fmt.Fprintf(table, "%s,%q,%s,%s,%s,%s\n", id, name, category, price, stock, zip)
		args := []string{"HSET", "product:" + id, "id", id, "name", name, "category", category, "price", price, "stock", stock, "zip", zip}
		if as == "json" {
			document := fmt.Sprintf(`{"id":%s,"name":%q,"category":%q,"price":%s,"stock":%s,"zip":%q}`, id, name, category, price, stock, zip)
			args = []string{"JSON.SET", args[1], "$", document}
		}
		fmt.Fprintf(commands, "*%d\r\n", len(args))
		for _, arg := range args {
			fmt.Fprintf(commands, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	return errors.Join(table.Flush(), commands.Flush())
}

// measure loads the rows into a new node.
func (l *tableLoad) measure(ctx context.Context, binary string, o harness.Options) error {
	n, err := o.NewCairn(binary, "loaded")
	if err != nil {
		return err
	}
	defer os.RemoveAll(n.Dir)
	defer n.Kill()
	if err := n.Start(); err != nil {
		return err
	}
	run, err := timeLoad(ctx, binary, n, o.Records, l.args...)
	if err != nil {
		return err
	}
	harness.Progress("%s: %.1f s", l.name, run.took.Seconds())
	perRow := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(o.Records) }
	l.rates, l.peak = append(l.rates, 1e6/perRow(run.took)), max(l.peak, run.loaderPeak)
	l.loaderCPU, l.nodeCPU = append(l.loaderCPU, perRow(run.loaderCPU)), append(l.nodeCPU, perRow(run.nodeCPU))
	return nil
}

// loadRun is the cost of one cairn load.
type loadRun struct {
	took, loaderCPU, nodeCPU time.Duration
	loaderPeak               int64 // RSS, in bytes
}

// timeLoad runs cairn load against an empty node, and checks the number of keys.
func timeLoad(ctx context.Context, binary string, n *testnode.Node, keys int, args ...string) (run loadRun, err error) {
	cmd := exec.CommandContext(ctx, binary, append([]string{"load", "--addr", n.Addr()}, args...)...)
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return run, fmt.Errorf("cairn load: %w\n%s", err, out)
	}
	run.took, run.loaderCPU = time.Since(began), cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()
	if usage, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		run.loaderPeak = usage.Maxrss << 10
	}
	v, err := n.Do("DBSIZE")
	if err == nil && v.Int() != int64(keys) {
		err = fmt.Errorf("loaded %s of %d keys", v.Text, keys)
	}
	if err != nil {
		return run, err
	}
	u, err := n.Usage()
	run.nodeCPU = u.CPU()
	return run, err
}
