package bulk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

const dataDir = "data"

// testOptions returns options for a load into fs. With a fixed clock, equal data has equal bytes.
func testOptions(t *testing.T, fs vfs.FS, input string) Options {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(input), 0o600); err != nil {
		t.Fatal(err)
	}
	in, err := load.OpenInput(path, false, "")
	if err != nil {
		t.Fatal(err)
	}
	return Options{
		Dir: dataDir, Inputs: []*load.Input{in}, Store: testStoreOptions(fs), Memory: 2 * workerMemory,
		Progress: func(Phase, int64, int64) {}, OnProblem: func(string) {},
		partitions: 4, checkpointBytes: 64 << 10,
	}
}

func testStoreOptions(fs vfs.FS) engine.Options {
	o := engine.DefaultOptions()
	o.FS, o.ExpireFields, o.Verify = fs, types.ExpireFields, types.Verify
	o.CacheBytes, o.RecordCacheBytes, o.MemTableBytes = 8<<20, 4<<20, 1<<20
	o.Now = func() time.Time { return time.Unix(1_800_000_000, 0) }
	return o
}

func mustRun(t *testing.T, o Options) Result {
	t.Helper()
	result, err := Run(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// digest checks the store in fs and returns a hash of its contents.
func digest(t *testing.T, fs vfs.FS) (string, error) {
	t.Helper()
	o := testStoreOptions(fs)
	o.ReadOnly = true
	s, err := engine.Open(dataDir, o)
	if err != nil {
		return "", err
	}
	defer s.Close()
	report, err := s.Check(t.Context())
	if err != nil || report.Err() != nil {
		t.Fatal(err, report.Err())
	}
	sum, _, err := s.Digest(t.Context())
	return sum, err
}

// outcome holds the results that must not depend on memory or on interruptions.
type outcome struct {
	Result
	digest string
}

func complete(t *testing.T, o Options) outcome {
	t.Helper()
	result := mustRun(t, o)
	sum, err := digest(t, o.Store.FS)
	if err != nil {
		t.Fatal(err)
	}
	names, _ := o.Store.FS.List(dataDir)
	if slices.Sort(names); !slices.Equal(names, []string{"CAIRN", "LOCK", "log", "store"}) {
		t.Errorf("the directory holds %q", names)
	}
	return outcome{result, sum}
}

// mixedInput returns commands for every path of the loader. A third of the keys share a slot.
func mixedInput(seed uint64, n int) string {
	rng := rand.New(rand.NewPCG(seed, 0))
	forms := []string{
		"SET %s v%d", "SET %s v%d", "SET %s v%d", "set %s v%d ex 500", "SET %s v PXAT 1%d", "SETEX %s 1%d v", "PSETEX %s 1%d v",
		"SET %s v%d EX 0", "MSET %s 1 k%d 2", "DEL %s k%d", "APPEND %s %d", "PEXPIRE %s 1%d", "HSET h%s f%d v",
		"ZADD z%.2s 1 m%d", "LPUSH %s %d", "SETRANGE %s 2%04d x", "SET %s %d" + strings.Repeat("x", 300),
	}
	var b strings.Builder
	b.WriteString("FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() return 1 end)\"\nNOSUCH command\n")
	for range n {
		key := fmt.Sprint([]string{"k", "k", "{a}"}[rng.IntN(3)], rng.IntN(n/2))
		fmt.Fprintf(&b, forms[rng.IntN(len(forms))]+"\n", key, rng.IntN(n/2))
		if rng.IntN(200) == 0 {
			fmt.Fprintf(&b, "SELECT %d\n", rng.IntN(3))
		}
	}
	return b.String()
}

// TestMemoryDoesNotChangeResult loads the same input with three memory budgets. The largest sorts
// in memory, the next has to split partitions, and the smallest sends every slot through the
// server's handlers.
func TestMemoryDoesNotChangeResult(t *testing.T) {
	t.Parallel()
	input := mixedInput(seeds.Next(t), 1500)
	want := complete(t, testOptions(t, vfs.NewMem(), input))
	if want.Keys < 300 || want.Failed < 50 {
		t.Fatalf("the input is too simple: %+v", want)
	}
	for _, memory := range []int64{32 << 10, 1} {
		o := testOptions(t, vfs.NewMem(), input)
		o.Memory = memory
		if got := complete(t, o); got != want {
			t.Errorf("with %d bytes of memory: %+v, want %+v", memory, got, want)
		}
	}
}

// isProgress reports whether an operation makes progress durable or discards data.
func isProgress(op errorfs.Op) bool {
	internal := strings.Contains(op.Path, ".scratch") || strings.Contains(op.Path, "assembly/")
	return !internal && slices.Contains([]errorfs.OpKind{errorfs.OpRename, errorfs.OpRemove, errorfs.OpRemoveAll, errorfs.OpCreate}, op.Kind)
}

// TestResumeAfterCrash simulates power failures and kills before the steps of every phase.
func TestResumeAfterCrash(t *testing.T) {
	t.Parallel()
	seed := seeds.Next(t)
	input, mem := mixedInput(seed, 2500), vfs.NewCrashableMem()
	var mu sync.Mutex
	var crashes []*vfs.MemFS
	rng := rand.New(rand.NewPCG(seed, 1))
	o := testOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isProgress(op) {
			mu.Lock()
			defer mu.Unlock()
			crashes = append(crashes, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * (len(crashes) % 2), RNG: rng}))
		}
		return nil
	})), input)
	result := mustRun(t, o)
	sum, err := digest(t, mem.CrashClone(vfs.CrashCloneCfg{}))
	if err != nil {
		t.Fatal(err)
	}
	// The step is odd, so both kinds of crash are among the cases.
	for i, fs := range seeds.Sample(soak.Every(5, crashes)) {
		if got, err := digest(t, fs); err == nil && got != sum {
			t.Fatalf("crash %d left a store with other contents", i)
		}
		if got := complete(t, testOptions(t, fs, input)); got != (outcome{result, sum}) {
			t.Fatalf("after crash %d: %+v, want %+v", i, got, outcome{result, sum})
		}
	}
}

func TestResumeAfterFullDisk(t *testing.T) {
	t.Parallel()
	input := mixedInput(seeds.Next(t), 2500)
	want := complete(t, testOptions(t, vfs.NewMem(), input))
	for _, from := range seeds.Sample([]string{"3.spill", ".scratch/log/0", "load/0-0.sst", "assembly/applied", "assembly/store"}) {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			mem := vfs.NewMem()
			var full atomic.Bool
			_, err := Run(t.Context(), testOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind != errorfs.OpFileWrite && op.Kind != errorfs.OpFileWriteAt {
					return nil
				}
				if strings.Contains(op.Path, from) || strings.Contains(op.Path, strings.TrimSuffix(from, "0")+"next") {
					full.Store(true)
				}
				if full.Load() {
					return syscall.ENOSPC
				}
				return nil
			})), input))
			// Another worker's scratch store may detect the full disk first, and reports it with a
			// different message.
			if text := fmt.Sprint(err); !strings.Contains(text, "no space left") && !strings.Contains(text, "disk is full") {
				t.Fatalf("got %v", err)
			}
			if _, err := engine.Open(dataDir, testStoreOptions(mem)); !errors.Is(err, engine.ErrDataDir) {
				t.Fatalf("opening the incomplete directory: %v", err)
			}
			if got := complete(t, testOptions(t, mem, input)); got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
		})
	}
}

func TestResumeDetectsChanges(t *testing.T) {
	t.Parallel()
	input := strings.Repeat("SET key "+strings.Repeat("x", 1000)+"\n", 100)
	fs := vfs.NewMem()
	_, err := Run(t.Context(), testOptions(t, fs, input+"*2\r\n$3\r\nDEL"))
	if err == nil || !strings.Contains(err.Error(), "ends in the middle of the command that begins at byte 100900") {
		t.Fatalf("truncated input: %v", err)
	}
	otherSlots := testOptions(t, fs, input)
	otherSlots.Slots = slotmap.SetOf([]slotmap.Range{{First: 0, Last: 100}})
	for name, o := range map[string]Options{
		"a different input": testOptions(t, fs, strings.Replace(input, "x", "y", 1)),
		"a longer input":    testOptions(t, fs, input[:1009]),
		"other options":     otherSlots,
	} {
		if _, err := Run(t.Context(), o); !errors.Is(err, ErrChanged) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := complete(t, testOptions(t, fs, input+"SET repaired 1\n")); got.Keys != 2 {
		t.Errorf("after repairing the input: %+v", got)
	}
	if _, err := Run(t.Context(), testOptions(t, fs, input)); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("loading into a complete directory: %v", err)
	}
}

func TestCorruptSpillFile(t *testing.T) {
	t.Parallel()
	input, fs := strings.Repeat("SET b "+strings.Repeat("x", 1000)+"\n", 100), vfs.NewMem()
	if _, err := Run(t.Context(), testOptions(t, fs, input+`"`)); err == nil {
		t.Fatal("unbalanced quotes were accepted")
	}
	f, err := fs.OpenReadWrite("data/load/0.spill", vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.WriteAt([]byte("corrupt"), 20)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Run(t.Context(), testOptions(t, fs, input)); err == nil || !strings.Contains(err.Error(), "0.spill is corrupt") {
		t.Errorf("got %v", err)
	}
}

func TestUnsupportedCommands(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	for command, want := range map[string]string{
		"RENAME a b":                 "RENAME cannot be loaded offline, because its keys are in different slots",
		"MSETNX a 1 b 2":             "different slots",
		"EVAL return 0":              "a script",
		"FCALL f 1 a":                "a script",
		"SORT {a}1 BY w* STORE {a}2": "patterns",
		"BLPOP a 0":                  "block",
		"XREADGROUP GROUP g c BLOCK 0 STREAMS s >": "block",
		"CONFIG SET appendfsync no":                "CONFIG SET cannot",
		"MIGRATE 127.0.0.1 1 a 0 1":                "not a data command",
		"CLUSTER FLUSHSLOT 1":                      "entire slots",
		"TRIMSLOTS RANGES 1 0 5":                   "entire slots",
	} {
		_, err := Run(t.Context(), testOptions(t, fs, "SET a 1\n"+command+"\n"))
		if !errors.Is(err, ErrUnsupported) {
			t.Fatalf("%s: %v", command, err)
		}
		for _, part := range []string{want, "input, line 2: ", "cairn load --addr"} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%s: %q lacks %q", command, err, part)
			}
		}
	}
	if got := complete(t, testOptions(t, fs, "PING\nMGET a b\nPFCOUNT a b\nMULTI\nSET a 1\nDISCARD\n")); got.Result != (Result{}) {
		t.Errorf("commands without an effect: %+v", got)
	}
}

func TestRejectedItemsAreCounted(t *testing.T) {
	t.Parallel()
	const input = "TS.CREATE a\nTS.MADD a 1 1 a 2 -inf\nTS.MADD a 3 1 a 1 2\nRPUSH l -1\nLPOP l 1\n"
	if got := mustRun(t, testOptions(t, vfs.NewMem(), input)); got.Failed != 1 {
		t.Errorf("got %+v, want one failure", got)
	}
}

// TestRejectedValueIsNotLoadedInPart rejects the first, a middle and the last part of a value.
func TestRejectedValueIsNotLoadedInPart(t *testing.T) {
	t.Parallel()
	// The last two commands fail unless k is still a string.
	const before, after = "SELECT 1\nSET k old\n", "MULTI\nDEL {k}2\nSADD {k}2 a\nEXEC\nRENAME k {k}3\nAPPEND {k}3 x\n"
	part := "RPUSH k" + strings.Repeat(" e", 5000) + "\n"
	for i := 1; i <= 3; i++ {
		value := "MULTI\nDEL k\n" + strings.Repeat(part, i) + "SADD k wrong\n" + strings.Repeat(part, 3-i) + "EXEC\n"
		if got := complete(t, testOptions(t, vfs.NewMem(), before+value+after)); got.Keys != 2 || got.Failed != 1 {
			t.Errorf("part %d: got %+v, want two keys and one failure", i, got)
		}
	}
}

// TestSkipInitialScanIsKept checks that FT.DROPINDEX DD cannot delete the keys that preceded an
// index, although the load defines indexes in a store without keys.
func TestSkipInitialScanIsKept(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	mustRun(t, testOptions(t, fs, "HSET doc:old t x\nFT.CREATE i PREFIX 1 doc: SKIPINITIALSCAN SCHEMA t TEXT\n"))
	s, err := engine.Open(dataDir, testStoreOptions(fs))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	all, err := indexdef.FromStore(s)
	if err != nil || len(all) != 1 || !slices.Contains(all[0].Args, "SKIPINITIALSCAN") {
		t.Errorf("the definitions are %v, %v", all, err)
	}
}

func TestEachInputHasItsDialect(t *testing.T) {
	t.Parallel()
	const (
		preamble = "REDIS0011\xfa\x09redis-ver\x05%s\xff\x00\x00\x00\x00\x00\x00\x00\x00"
		log      = "*7\r\n$9\r\nJSON.MSET\r\n$4\r\n{a}K\r\n$1\r\n$\r\n$3\r\n[1]\r\n$1\r\nb\r\n$1\r\n$\r\n$1\r\n1\r\n" +
			"*3\r\n$8\r\njson.del\r\n$4\r\n{a}K\r\n$4\r\n$[0]\r\n"
	)
	for version, want := range map[string]int{"7.2.4": 3, "8.8.0": 2} {
		o := testOptions(t, vfs.NewMem(), fmt.Sprintf(preamble, "7.4.0")+log)
		o.RedisVersion = version
		for i, head := range []string{fmt.Sprintf(preamble, "8.0.0"), ""} {
			o.Inputs = append(o.Inputs, testOptions(t, o.Store.FS, head+strings.ReplaceAll(log, "K", fmt.Sprint(i))).Inputs...)
		}
		if got := complete(t, o); int(got.Keys) != want || got.Failed != 0 {
			t.Errorf("redis-version %s: got %+v, want %d keys", version, got, want)
		}
	}
}
