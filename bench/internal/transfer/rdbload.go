package transfer

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// mixedKeys is the number of keys in the RDB file.
const mixedKeys = 1_000_000

// mixedKey builds the command for the i-th key. Of every ten keys, eight are small collections or
// streams and two are strings.
func mixedKey(i int, _ []byte) []string {
	key := fmt.Sprintf("key:%08d", i)
	args := []string{key}
	add := func(verb string, n int, element func(j int) []string) []string {
		for j := range n {
			args = append(args, element(i+j)...)
		}
		return append([]string{verb}, args...)
	}
	switch i % 10 {
	case 0, 1:
		return []string{"SET", key, fmt.Sprintf("value-%0100d", i)}
	case 2, 3:
		return add("HSET", 8, harness.FieldArgs)
	case 4, 5:
		return add("RPUSH", 8, harness.MemberArgs)
	case 6:
		return add("SADD", 8, harness.MemberArgs)
	case 7, 8:
		return add("ZADD", 8, harness.ScoredArgs)
	}
	return []string{"XADD", key, "1-1", "field", harness.Element(i)}
}

// dumps compares the time to load an RDB file of all types with the time that redis-server takes.
func (b *backupBench) dumps(ctx context.Context) error {
	program, err := exec.LookPath("redis-server")
	if err != nil {
		harness.Progress("redis-server is not installed; skipping the RDB load")
		return nil
	}
	redis, err := testnode.New(testnode.RedisOptions(program, filepath.Join(b.o.Dir, "redis"), "--appendonly", "no"))
	if err != nil {
		return err
	}
	defer redis.Kill()
	if err := redis.Start(); err != nil {
		return err
	}
	keys := min(mixedKeys, b.o.Records)
	harness.Progress("writing %d keys of all types into redis-server", keys)
	if _, err := (harness.Loader{Node: redis, Clients: 8, Window: 100, Total: keys, Command: mixedKey}).Run(ctx); err != nil {
		return err
	}
	v, err := redis.Do("SAVE")
	if err := errors.Join(err, v.Err()); err != nil {
		return err
	}
	redis.Kill()
	began := time.Now()
	if err := redis.Start(); err != nil {
		return err
	}
	theirs := time.Since(began)
	used, err := redis.Usage()
	if err != nil {
		return err
	}
	redis.Kill()
	took, cpu, err := b.loadDump(ctx, filepath.Join(redis.Dir, "dump.rdb"), keys)
	if err != nil {
		return err
	}
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(keys) }
	b.row(fmt.Sprintf("an RDB file of %d keys of all types: cairn load / redis-server startup", keys),
		fmt.Sprintf("%.0f / %.0f keys/s; %.1f / %.1f µs CPU each", 1e6/each(took), 1e6/each(theirs), each(cpu), each(used.CPU())), "as fast as Redis")
	return nil
}

// loadDump loads an RDB file into an empty node. It returns the elapsed time and the combined CPU
// time of the node and the loader.
func (b *backupBench) loadDump(ctx context.Context, file string, keys int) (took, cpu time.Duration, err error) {
	n, err := b.o.NewCairn(b.binary, "loaded", b.arguments("")...)
	if err != nil {
		return 0, 0, err
	}
	defer n.Kill()
	if err := n.Start(); err != nil {
		return 0, 0, err
	}
	harness.Progress("loading the file into cairn")
	run, err := timeLoad(ctx, b.binary, n, keys, file)
	return run.took, run.loaderCPU + run.nodeCPU, err
}
