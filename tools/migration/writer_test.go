package migration

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

const (
	shortTTL = 150 * time.Millisecond
	longTTL  = 48 * time.Hour
	// burstSize is the number of random commands between two renewals of the sessions.
	burstSize = 100
	// sessionLife is the number of bursts after which a session gets a long TTL.
	sessionLife = 3
	// sessionDB is not 0, to check that the load takes the current database from the RDB file: a
	// replica forwards its primary's stream without an initial SELECT.
	sessionDB = 3
)

// tags cover every shard of the source and of the target.
var tags = []string{"a", "b", "c"}

// writer is the application that runs on the source.
type writer struct {
	source      *deployment
	conns       []*wire.Conn // to the primaries
	generator   *workload.Generator
	rng         *rand.Rand
	oracle      oracle.Oracle
	intoCluster bool
	bursts      int
}

func newWriter(t *testing.T, source *deployment, o oracle.Oracle, seed uint64, intoCluster bool) *writer {
	// Vector sets cannot move back to Redis.
	families := slices.DeleteFunc(workload.DataFamilies(), func(name string) bool { return name == "vectorsets" })
	opts := workload.Options{Seed: seed, Oracle: o, Families: families, MaxTTL: shortTTL}
	if intoCluster || source.shape == cluster { // the keys of a command must share a slot
		opts.Tags = tags
	}
	w := &writer{source: source, generator: workload.New(opts), rng: rand.New(rand.NewPCG(seed, 1)), oracle: o, intoCluster: intoCluster}
	for _, n := range source.primaries {
		w.conns = append(w.conns, dial(t, n))
	}
	return w
}

// write runs about n random commands, and returns once the migrated nodes have applied them.
func (w *writer) write(t *testing.T, n int) {
	for range n / burstSize {
		for i, commands := range w.nextBurst() {
			c := w.conns[i]
			for _, args := range slices.Concat([][]string{{"CLIENT", "REPLY", "OFF"}}, commands) {
				_ = c.Send(args...) // the next Flush returns the error
			}
			if _, err := c.Must("CLIENT", "REPLY", "ON"); err != nil {
				t.Fatal(err)
			}
		}
	}
	if w.source.shape == replica {
		if v := pipeline(t, w.conns[0], []string{"WAIT", "1", "0"})[0]; v.Int() < 1 {
			t.Fatalf("WAIT: %v", v)
		}
	}
}

// nextBurst returns the commands for each primary.
func (w *writer) nextBurst() [][][]string {
	w.bursts++
	var commands [][]string
	selectDB := func(db int) {
		if w.source.shape != cluster {
			commands = append(commands, []string{"SELECT", strconv.Itoa(db)})
		}
	}
	selectDB([]int{0, sessionDB}[w.rng.IntN(2)])
	for range burstSize {
		if args := w.generator.Write(); w.replayable(args) {
			commands = append(commands, args)
		}
	}
	selectDB(sessionDB)
	for age := range min(sessionLife+1, w.bursts) {
		commands = append(commands, w.session(w.bursts-age, age)...)
	}

	byNode := make([][][]string, len(w.conns))
	for _, args := range commands {
		owner := 0
		if i := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "{") }); i >= 0 {
			owner = w.source.owner(int(keys.Slot([]byte(args[i]))))
		}
		byNode[owner] = append(byNode[owner], args)
	}
	if w.bursts%10 == 1 {
		code := fmt.Sprintf("#!lua name=lib%d\nredis.register_function('f%[1]d', function() return %d end)", w.rng.IntN(3), w.bursts)
		for i := range byNode {
			byNode[i] = append(byNode[i], []string{"FUNCTION", "LOAD", "REPLACE", code})
		}
	}
	return byNode
}

// replayable excludes the commands whose effect is known not to carry over exactly.
func (w *writer) replayable(args []string) bool {
	switch {
	case differences.Has(args, "storedist"): // the last digit of a distance depends on the C library
		return false
	// An overflow with FAIL extends the string, but Redis does not replicate that.
	case differences.Is(args, "bitfield"):
		return !differences.Has(args, "fail")
	// Redis 8's replicas can skip an MSETEX that has several expiry options.
	case differences.Is(args, "msetex") && w.oracle == oracle.Redis8:
		return workload.ExpiryOptions(args) <= 1
	// Redis 8 logs an approximate trim with a threshold that removes other entries in these cases.
	case (differences.Is(args, "xadd") || differences.Is(args, "xtrim")) && differences.Has(args, "~"):
		return !differences.Has(args, "acked") && !(differences.Has(args, "delref") && differences.Has(args, "minid"))
	case differences.Is(args, "lset"): // Redis 8 and Valkey truncate the index to 32 bits
		_, err := strconv.ParseInt(args[min(2, len(args)-1)], 10, 32)
		return err == nil
	case differences.Is(args, "zrangestore") && w.oracle == oracle.Valkey:
		return !differences.NegativeOffset(args) // the result depends on the set's encoding
	case differences.Has(args, "fields"): // Valkey accepts field expiry times beyond 48 bits
		return !slices.ContainsFunc(args, func(a string) bool { return strings.HasPrefix(a, "922337203685477") })
	case differences.Is(args, "sort") && w.intoCluster && w.source.shape != cluster:
		return !differences.Has(args, "by") && !differences.Has(args, "get") // they read other slots
	}
	return true
}

// session returns the commands that renew a sliding session: a counter and a hash, whose short
// TTLs are extended in each burst and finally made long. A target that expires them during a
// replay restarts the counter and loses fields.
func (w *writer) session(id, age int) [][]string {
	prefix := fmt.Sprintf("{%s}session:%d:", tags[id%len(tags)], id)
	ttl := shortTTL
	if age == sessionLife {
		ttl = longTTL
	}
	ms, field := strconv.FormatInt(ttl.Milliseconds(), 10), strconv.Itoa(age)
	commands := [][]string{
		{"INCR", prefix + "counter"}, {"PEXPIRE", prefix + "counter", ms},
		{"HSET", prefix + "hash", field, "v"}, {"PEXPIRE", prefix + "hash", ms},
	}
	if w.oracle != oracle.Redis7 {
		commands = append(commands, []string{"HINCRBY", prefix + "fields", "n", "1"},
			[]string{"HPEXPIRE", prefix + "fields", ms, "FIELDS", "1", "n"})
	}
	return commands
}
