package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// registeredTypes lists, for each data type outside the core, the commands that write a value. In
// them, @ stands for the key and # for the size. The add command gets one element for each number
// below the size.
var registeredTypes = []struct{ name, create, add, element string }{
	{"json", `JSON.SET @ $ {"a\"b":{"n":1.0,"list":[]},"null":null}`, "JSON.ARRAPPEND @ $..list", ` {"id":%d,"v":[0.5,null]}`},
	{"series", "TS.CREATE @ RETENTION 86400000 DUPLICATE_POLICY last LABELS room 7", "TS.MADD", " @ %d 0.%[1]d1"},
	{"array", "ARINSERT @ first", "ARMSET @", " 1%d7 value%[1]d"},
	{"bloom", "BF.RESERVE @ 0.0001 #", "BF.MADD @", " item%d"},
	{"cuckoo", "CF.RESERVE @ #0", "CF.INSERT @ ITEMS", " item%d"},
	{"countmin", "CMS.INITBYDIM @ # 4", "CMS.INCRBY @", " item%d 3"},
	{"topk", "TOPK.RESERVE @ 20 # 4 0.9", "TOPK.ADD @", " item%d"},
	{"tdigest", "TDIGEST.CREATE @", "TDIGEST.ADD @", " %d.5"},
	{"vectorset", "VADD @ VALUES 2 1 0 first", "VSETATTR @ first {}", "\nVADD @ VALUES 2 %d 7 e%[1]d SETATTR {\"n\":%[1]d}"},
	{"suggest", "FT.SUGADD @ First 1", "FT.SUGADD @ First 2 INCR", "\nFT.SUGADD @ word%d 1%[1]d PAYLOAD p%[1]d"},
}

// writeRegisteredTypes writes two values of each type and returns their digests: a small one that
// is stored in the meta record, and a large one that is stored in sub-keys. All keys are in slot
// 3443. The large values have an expiry.
func writeRegisteredTypes(t *testing.T, n *testnode.Node) map[string]string {
	t.Helper()
	conn, digests := inDatabase(t, n, 0), map[string]string{}
	for _, typ := range registeredTypes {
		for _, size := range []int{4, soak.Size(1000, 3000)} {
			key := fmt.Sprintf("{user1000}%s:%d", typ.name, size)
			var text strings.Builder
			text.WriteString(typ.create + "\n" + typ.add)
			for i := range size {
				fmt.Fprintf(&text, typ.element, i)
			}
			if size > 4 {
				text.WriteString("\nPEXPIREAT @ " + farFuture)
			}
			mustPipeline(t, conn, strings.Split(strings.NewReplacer("@", key, "#", fmt.Sprint(size)).Replace(text.String()), "\n"))
			v, err := conn.Must("DEBUG", "DIGEST-VALUE", key)
			if err != nil {
				t.Fatal(err)
			}
			digests[key] = v.String()
		}
	}
	return digests
}

// TestRegisteredTypesEverywhere takes JSON documents, time series, arrays, filters and sketches
// through every mechanism and tool that copies or removes keys.
func TestRegisteredTypesEverywhere(t *testing.T) {
	testnode.Parallel(t)
	const slot = 3443
	program, dir := testnode.Binary(t), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	debug, backup := []string{"--enable-debug-command", "yes"}, "file://"+t.TempDir()
	source := testnode.StartCairn(t, append(debug, "--backup-url", backup, "--backup-recipients", "none", "--backup-log-interval", "1")...)
	nodes := startShards(t, debug...)
	want := writeRegisteredTypes(t, source)
	has := func(when string, n *testnode.Node) {
		t.Helper()
		wantTypes(t, when, []*testnode.Node{n}, want)
	}

	cairn(t, program, "backup", source.Addr(), "--name", "written")
	for _, args := range [][]string{{"-o", in("live.jsonl")}, {"-o", in("live.csv")}, {"-o", in("backup.csv"), "--at", "written"}} {
		cairn(t, program, append([]string{"export", source.Addr()}, args...)...)
		do(t, nodes[0], "FLUSHALL")
		cairn(t, program, "load", nodes[1].Addr(), args[1])
		has("after loading "+filepath.Base(args[1]), nodes[0])
	}
	cairn(t, program, "compare", source.Addr(), nodes[0].Addr())

	failOver(t, nodes, nodes[0], false)
	has("after replication and a failover", nodes[2])
	awaitHealthy(t, nodes)
	moveSlots(t, nodes[2], nodes[1], slot, slot)
	has("after a slot migration", nodes[1])
	failOver(t, nodes, nodes[1], true)
	cairn(t, program, "check", nodes[1].Dir)
	if err := nodes[1].Start(); err != nil { // the new primary needs a replica to reply
		t.Fatal(err)
	}
	has("after the target of the migration has failed", nodes[3])

	// Half of the keys expire, and the others are evicted.
	for key := range maps.Keys(want) {
		do(t, source, "PEXPIRE", key, "1", "XX")
	}
	poll.Until(t, "the keys with an expiry are deleted", func() bool { return keysOf(t, source) == len(want)/2 })
	do(t, source, "CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxdisk", "1")
	poll.Within(t, "the other keys are evicted", time.Minute, func() bool { return keysOf(t, source) == 0 })
	if err := source.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	cairn(t, program, "check", source.Dir)

	cairn(t, program, "restore", backup, in("restored"), "--at", "written")
	cairn(t, program, "check", in("restored"))
	has("after a point-in-time restore", testnode.Start(t, testnode.CairnOptions(program, in("restored"), debug...)))
}
