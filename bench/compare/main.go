// Command compare measures Cairn beside Debian's redis-server on this machine.
//
//	go run ./bench/compare                   strings: rate, latency and processor time
//	go run ./bench/compare -always           the same for SET with appendfsync always
//	go run ./bench/compare -against PROGRAM  another server, or build of cairn, in Redis's place
//	go run ./bench/compare -against A,B,C    several of them in one table (also -mode collections)
//	go run ./bench/compare -mode MODE        one of these:
//
//	collections  commands on lists, sets, hashes, sorted sets and streams, and scripts
//	size         one collection of each type with 10 million elements
//	popping      a million elements popped from a collection: the first and the last tenth
//	churn        commands on collections, at first and after many changes
//	packing      a million small hashes, packed into their records or not
//	messages     published messages, and keyspace events
//	tls          strings over TLS, and idle connections
//	expiry       how late the events of a million expired keys come
//	cold         data far larger than memory, beside Kvrocks and fio (needs a memory cgroup)
//	scale        20 and 200 million keys in 1 GiB: costs, latency, restarts, backups (needs a cgroup)
//	compression  bytes per key and CPU per cold GET for each compression, on Debian's package index
//	migrate      100 slots moved, without and with clients, beside redis-cli --cluster reshard
//	replica      what a replica costs, beside a redis-server and its replica
//	fullsync     a replica attached to 5 GB: MB/s beside the disk's, and how long clients wait
//	catchup      how fast a replica gets 1 GB of writes that it has missed
//	backup       backups of 5 GB to a folder and to S3, restores, and what the archive costs
//	profile      writes cmd/cairn/default.pgo, by which go build optimises
//
// Tables go to the standard output, progress to the standard error.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// options of a run; see the flags in main.
type options struct {
	mode      string
	dir       string
	replica   string // where the replica's data goes if not there
	rounds    int
	requests  int
	clients   int
	valueSize int
	keys      int
	always    bool
	against   string
	rivals    []rival
	tests     string
	pipelines string
	args      []string // further directives for Cairn
	tls       *tlsFiles

	records     int
	recordSize  int
	blockCache  string
	memoryLimit int64
	rowTime     time.Duration
	rows, keep  string
	changes     int

	sizes         string
	mixedTime     time.Duration
	spaceWait     time.Duration
	expireRecords int
	packages      string
}

func main() {
	runIfProbe()
	var o options
	var limit time.Duration
	flag.StringVar(&o.mode, "mode", "compare", "compare, collections, size, popping, churn, packing, messages, tls, expiry, cold, scale, compression, migrate, replica, fullsync, catchup, backup, snapshots or profile")
	flag.StringVar(&o.dir, "dir", "", "where to make a folder for the data, removed afterwards (default: where temporary files go)")
	flag.StringVar(&o.replica, "replica-dir", "", "where to make a folder for a replica's data (another disk), removed afterwards (default: dir)")
	flag.IntVar(&o.rounds, "rounds", 5, "rounds, of which medians are shown")
	flag.IntVar(&o.requests, "requests", 200_000, "requests of a run at pipeline 1; four times as many when pipelined")
	flag.IntVar(&o.clients, "clients", 50, "client connections")
	flag.IntVar(&o.valueSize, "d", 128, "bytes of a value")
	flag.IntVar(&o.keys, "keys", 1_000_000, "random keys")
	flag.BoolVar(&o.always, "always", false, "compare SET with appendfsync always on both")
	flag.StringVar(&o.against, "against", "", "another server to measure beside, in the modes compare, collections, churn, messages, tls, expiry, replica and snapshots: valkey-server, or another build of cairn (default redis-server); compare and collections take several, with commas; in the mode cold: kvrocks (the default), another build of cairn, or none")
	flag.StringVar(&o.tests, "tests", "", "tests of redis-benchmark (default set,get,incr,mset; set,get for replica); for messages, some of 1,50,1000,cluster,events,idle; for expiry, cairn or the other server; for backup, folder, s3, archive or dump alone; for cold, some of fio,strings,ttl,small-hashes,hashes,zsets,lists,streams; for scale, some of "+strings.Join(scaleStepNames(), ",")+"; for compression, values of that directive")
	flag.StringVar(&o.pipelines, "pipelines", "1,16", "pipeline depths")
	flag.IntVar(&o.records, "records", 0, "records to load (default 21 million for cold, one per package for compression, 5 million for fullsync and backup, 1 million for catchup, popping and packing, 1000 and then 100,000 for churn)")
	flag.IntVar(&o.recordSize, "record-size", 1024, "random bytes of a record")
	flag.StringVar(&o.blockCache, "block-cache", "0", "Cairn's block-cache-size in the modes that load records")
	flag.Int64Var(&o.memoryLimit, "memory-limit", 1<<30, "bytes that the cgroup grants, page cache included; 0 for no cgroup")
	flag.IntVar(&o.changes, "changes", 100_000, "changes of each collection in the mode churn")
	flag.DurationVar(&o.rowTime, "row-time", 8*time.Second, "duration of a row in the modes cold, scale and compression; rows that write run up to 7.5 times as long")
	flag.StringVar(&o.rows, "rows", "", "in the mode cold and in the step hot of the mode scale, run only the rows whose names match this regular expression")
	flag.StringVar(&o.keep, "keep", "", "in the modes cold and scale, keep the data in this directory, and skip the load if it is already there")
	flag.StringVar(&o.sizes, "sizes", "20000000,200000000", "numbers of keys in the mode scale, with commas")
	flag.DurationVar(&o.mixedTime, "mixed-time", time.Hour, "duration of the mixed load at each size in the mode scale")
	flag.DurationVar(&o.spaceWait, "space-wait", 30*time.Second, "in the mode scale, stop waiting for disk space when the store has not changed for this long")
	flag.IntVar(&o.expireRecords, "expire-records", 0, "in the mode scale, skip the step expire, which loads a store of its own, above this number of keys (default: no limit)")
	flag.StringVar(&o.packages, "packages", "", "in the mode compression, an uncompressed Packages file (default: the output of apt-cache dumpavail)")
	flag.DurationVar(&limit, "limit", 0, "end after this time (default 40m; 12h for the modes cold and scale)")
	flag.Parse()
	if limit == 0 {
		if limit = 40 * time.Minute; o.mode == "cold" || o.mode == "scale" {
			limit = 12 * time.Hour
		}
	}
	o.args = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	binary, err := testnode.BuildRelease()
	if err != nil {
		return err
	}
	switch o.mode {
	case "compare", "collections":
		o.rivals, err = findRivals(o.against)
	case "churn", "messages", "tls", "expiry", "replica":
		if o.rivals, err = findRivals(o.against); len(o.rivals) > 1 {
			err = fmt.Errorf("-against: the mode %s takes one server", o.mode)
		}
	case "snapshots", "cold": // they choose their rival themselves
	default:
		if o.against != "" {
			err = fmt.Errorf("the mode %s measures beside no other server that could be chosen", o.mode)
		}
	}
	if err != nil {
		return err
	}
	if o.dir, err = os.MkdirTemp(o.dir, "cairn-bench"); err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	if o.replica != "" {
		folder, err := os.MkdirTemp(o.replica, "cairn-bench")
		if err != nil {
			return err
		}
		defer os.RemoveAll(folder)
		if err := os.Symlink(folder, filepath.Join(o.dir, "replica")); err != nil {
			return err
		}
	}
	switch o.mode {
	case "compare":
		return compare(ctx, o, binary)
	case "collections":
		return collections(ctx, o, binary)
	case "size":
		return sizes(ctx, o, binary)
	case "popping":
		return pops(ctx, o, binary)
	case "churn":
		return churn(ctx, o, binary)
	case "packing":
		return packing(ctx, o, binary)
	case "messages":
		return messages(ctx, o, binary)
	case "tls":
		return overTLS(ctx, o, binary)
	case "expiry":
		return expiries(ctx, o, binary)
	case "cold":
		return cold(ctx, o, binary)
	case "scale":
		return scale(ctx, o, binary, os.Stdout)
	case "compression":
		return compression(ctx, o, binary, os.Stdout)
	case "migrate":
		return migrateSlots(ctx, o, binary)
	case "replica":
		return withReplica(ctx, o, binary)
	case "fullsync":
		return fullSync(ctx, o, binary)
	case "catchup":
		return catchUp(ctx, o, binary)
	case "backup":
		return backups(ctx, o, binary)
	case "snapshots":
		return snapshots(ctx, o, binary)
	case "profile":
		return profileNode(ctx, o, binary)
	}
	return errors.New("unknown mode " + o.mode)
}

// cairn prepares a node with its data in a subdirectory of o.dir.
func (o options) cairn(binary, folder string, args ...string) (*testnode.Node, error) {
	opts := testnode.CairnOptions(binary, filepath.Join(o.dir, folder), append(args, o.args...)...)
	opts.ReadyTimeout = 2 * time.Minute
	return testnode.New(opts)
}

// progress tells what goes on, on the standard error.
func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
