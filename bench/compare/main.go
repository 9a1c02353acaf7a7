// Command compare benchmarks Cairn against Debian's redis-server on this machine.
//
//	go run ./bench/compare                   strings: throughput, latency and CPU time
//	go run ./bench/compare -always           the same for SET with appendfsync always
//	go run ./bench/compare -against PROGRAM  another server or cairn build instead of Redis
//	go run ./bench/compare -against A,B,C    several servers in one table (also -mode collections)
//	go run ./bench/compare -mode MODE        one of the modes below
//	go run ./bench/compare report            measure and write the published figures
//
// The modes are:
//
//	collections  commands on lists, sets, hashes, sorted sets and streams, and scripts
//	size         one collection of each type with 10 million elements
//	popping      popping a million elements from a collection: first tenth against last tenth
//	churn        commands on collections before and after many changes
//	packing      a million small hashes, with and without the packed encoding
//	documents    JSON, Bloom filters, time series and arrays (needs a memory cgroup)
//	search       search indexes and vector sets, with recall (needs a memory cgroup)
//	queries      CPU time of sorting, grouping, fuzzy and KNN queries, against PostgreSQL and SQLite
//	messages     pub/sub and keyspace notifications
//	tls          strings over TLS, and the memory of idle connections
//	expiry       delay of the notifications for a million expired keys
//	cold         data far larger than memory, against Kvrocks and fio (needs a memory cgroup)
//	applications 15 application workloads beyond memory, against Kvrocks (needs a memory cgroup)
//	scale        20 and 200 million keys in 1 GiB: cost, latency, restart, backup (needs a cgroup)
//	files        400 against 40,000 files: CPU time of reads and compactions, and time to start
//	cache        eviction under maxdisk: hit rate against Redis, disk usage and write throughput
//	compression  bytes per key and CPU per cold GET for each compression, on Debian's package index
//	migrate      migration of 100 slots, idle and under load, against redis-cli --cluster reshard
//	failover     time from a fault until writes resume; runs tools/torture
//	replica      the cost of a replica, against a redis-server with a replica
//	proxy        cairn proxy over three shards, against twemproxy (needs nutcracker)
//	serial       CPU time of the serial stages of a write, which limit scaling with cores
//	fullsync     full sync of 5 GB: throughput relative to the disk, and client latency
//	catchup      partial sync of 1 GB of missed writes
//	backup       backups of 5 GB to a directory and to S3, restores, and the cost of log archiving
//	snapshots    client latency during backup snapshots
//	scrub        the cost of scrubbing, and recovery from a flipped bit (needs a memory cgroup)
//	purge        erasing 1 % of 10 GB: time, and client latency (needs a memory cgroup)
//	import       loading 10 million rows of CSV, against the same data as commands
//	profile      writes cmd/cairn/default.pgo for profile-guided optimization
//
// Tables are written to standard output, and progress to standard error.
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

	"github.com/cairndb/cairn/bench/internal/applications"
	"github.com/cairndb/cairn/bench/internal/cache"
	"github.com/cairndb/cairn/bench/internal/cold"
	"github.com/cairndb/cairn/bench/internal/collections"
	"github.com/cairndb/cairn/bench/internal/documents"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/bench/internal/inmemory"
	"github.com/cairndb/cairn/bench/internal/manyfiles"
	"github.com/cairndb/cairn/bench/internal/purge"
	"github.com/cairndb/cairn/bench/internal/report"
	"github.com/cairndb/cairn/bench/internal/scale"
	"github.com/cairndb/cairn/bench/internal/scrub"
	"github.com/cairndb/cairn/bench/internal/searchbench"
	"github.com/cairndb/cairn/bench/internal/serial"
	"github.com/cairndb/cairn/bench/internal/transfer"
	"github.com/cairndb/cairn/tools/testnode"
)

func main() {
	scale.RunIfProbe()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if args := os.Args[1:]; len(args) > 0 && args[0] == "report" {
		err = report.Run(ctx, args[1:], compare)
	} else {
		err = compare(ctx, args, harness.Options{})
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

// compare parses a command line into o, and runs its mode.
func compare(ctx context.Context, args []string, o harness.Options) error {
	flags := flag.NewFlagSet("compare", flag.ExitOnError)
	var mode, binary string
	var limit time.Duration
	var maxDiskMiB int64
	flags.StringVar(&mode, "mode", "compare", "compare, collections, size, popping, churn, packing, documents, search, queries, messages, tls, expiry, cold, applications, scale, files, cache, compression, migrate, failover, replica, proxy, serial, fullsync, catchup, backup, snapshots, scrub, purge, import or profile")
	flags.StringVar(&binary, "binary", "", "cairn program to measure (default: a release build of this checkout)")
	flags.StringVar(&o.Dir, "dir", "", "parent of the temporary data directory (default: the system's temporary directory)")
	flags.StringVar(&o.ReplicaDir, "replica-dir", "", "parent of the replica's temporary data directory, for example on another disk (default: -dir)")
	flags.IntVar(&o.Rounds, "rounds", 5, "number of rounds; medians are reported (3 in applications mode)")
	flags.IntVar(&o.Requests, "requests", 200_000, "requests per run at pipeline depth 1; four times as many when pipelined; halved in proxy mode")
	flags.IntVar(&o.Clients, "clients", 50, "client connections")
	flags.IntVar(&o.ValueSize, "d", 128, "value size in bytes")
	flags.IntVar(&o.Keys, "keys", 1_000_000, "number of random keys")
	flags.BoolVar(&o.Always, "always", false, "compare SET with appendfsync always on all servers")
	flags.StringVar(&o.Against, "against", "", "server to compare with in the compare, collections, churn, messages, tls, expiry, cache, migrate, replica and snapshots modes: valkey-server or another build of cairn (default redis-server); compare and collections accept a comma-separated list; in documents mode: kvrocks and Redis 8.8, comma-separated; in search mode: Redis 8.8; in queries mode: the postgres program of an installation with pgvector; in scrub mode: kvrocks, pg_checksums and another build of cairn, comma-separated; in the serial, files and proxy modes: other builds of cairn; in cold mode: kvrocks (the default), another build of cairn, or none; in applications mode: the same, or a comma-separated list")
	flags.StringVar(&o.Tests, "tests", "", "comma-separated redis-benchmark tests (default set,get,incr,mset; set,get for replica); for proxy, also mixed and short (default set,get,mixed,short); for messages, some of 1,50,1000,cluster,events,idle; for expiry, cairn or the other server; for backup, some of dir,s3,archive,dump; for serial, set or ttl; for import, hash or json; for cold, some of fio,strings,writes,ttl,small-hashes,hashes,zsets,lists,streams; for applications, some of "+strings.Join(append(applications.TestNames(), applications.HeldOutNames()...), ",")+"; for scale, some of "+strings.Join(scale.StepNames(), ",")+"; for cache, some of "+strings.Join(cache.TestNames(), ",")+"; for documents, some of "+strings.Join(documents.TestNames(), ",")+"; for search, some of "+strings.Join(searchbench.TestNames(), ",")+"; for queries, some of "+strings.Join(searchbench.QueryTestNames(), ",")+"; for scrub, some of "+strings.Join(scrub.TestNames(), ",")+"; for compression, values of that directive")
	flags.StringVar(&o.Pipelines, "pipelines", "1,16", "comma-separated pipeline depths")
	flags.IntVar(&o.Records, "records", 0, "records to load (default 21 million for cold and scrub, 2.4 million for files, 10 million for documents, purge and import, 1 million for search, whose memory test loads five times as many, 200,000 passages and a fifth as many images for queries, one per package for compression, 5 million for fullsync and backup, 1 million for catchup, popping and packing, 1000 and then 100,000 for churn)")
	flags.IntVar(&o.RecordSize, "record-size", 1024, "record size in random bytes")
	flags.StringVar(&o.BlockCache, "block-cache", "0", "Cairn's block-cache-size in the modes that load records")
	flags.Int64Var(&o.MemoryLimit, "memory-limit", 1<<30, "cgroup memory limit in bytes, including the page cache; 0 for no cgroup (256 MiB in applications mode)")
	flags.IntVar(&o.Changes, "changes", 100_000, "changes per collection in churn mode")
	flags.DurationVar(&o.RowTime, "row-time", 8*time.Second, "duration of a row in the cold, scale, queries and compression modes, where rows that write run up to 7.5 times as long, of a round in the cache, serial and applications modes (1m in the last), of the short connections to each proxy, and of 16 windows in the scrub and files modes")
	flags.StringVar(&o.Rows, "rows", "", "in cold mode and the hot step of scale mode, run only the rows whose names match this regular expression")
	flags.StringVar(&o.Keep, "keep", "", "in the cold, applications, scale, files, scrub and search modes, keep the data in this directory, and skip the load if it is already there; in serial mode, save the profiles there")
	flags.StringVar(&o.Sizes, "sizes", "20000000,200000000", "comma-separated key counts in scale mode")
	flags.DurationVar(&o.MixedTime, "mixed-time", time.Hour, "duration of the mixed load at each size in scale mode; the sustained overwrites take a sixth of it")
	flags.DurationVar(&o.SpaceWait, "space-wait", 30*time.Second, "in scale mode, stop waiting for disk space when the store has not changed for this long")
	flags.IntVar(&o.ExpireRecords, "expire-records", 0, "in scale mode, skip the expire step, which loads a separate store, above this number of keys (default: no limit)")
	flags.StringVar(&o.Packages, "packages", "", "in compression mode, an uncompressed Packages file (default: the output of apt-cache dumpavail)")
	flags.StringVar(&o.Vectors, "vectors", "", "in search mode, an fvecs file of embeddings, or generated for synthetic ones (default: fastText embeddings of Debian's texts)")
	flags.Float64Var(&o.Scale, "scale", 0, "in applications mode, the factor for the size of the data (default: -memory-limit divided by 256 MiB)")
	flags.StringVar(&o.Profiles, "profiles", "", "in applications mode, save a CPU profile of each row's last round on -binary in this directory")
	flags.StringVar(&o.KvrocksArgs, "kvrocks-args", "", "in applications mode, additional arguments for Kvrocks, separated by spaces")
	flags.Int64Var(&maxDiskMiB, "maxdisk", 1024, "in cache mode, maxdisk in MiB")
	flags.DurationVar(&o.WriteTime, "write-time", time.Hour, "in cache mode, duration of the writes during which disk usage is measured")
	flags.DurationVar(&limit, "limit", 0, "time limit for the run (default 40m; 12h in the cold, applications, scale, search and cache modes)")
	_ = flags.Parse(args)
	if mode == "applications" {
		o.Rounds, o.RowTime, o.MemoryLimit = 3, time.Minute, applications.BaseMemory
		_ = flags.Parse(args) // explicit flags override this mode's defaults
	}
	if limit == 0 {
		if limit = 40 * time.Minute; mode == "cold" || mode == "applications" || mode == "scale" || mode == "search" || mode == "cache" {
			limit = 12 * time.Hour
		}
	}
	o.Args, o.MaxDisk = flags.Args(), maxDiskMiB<<20

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return run(ctx, mode, binary, o)
}

func run(ctx context.Context, mode, binary string, o harness.Options) (err error) {
	if binary == "" {
		binary, err = testnode.BuildRelease()
	} else {
		binary, err = filepath.Abs(binary)
	}
	if err != nil {
		return err
	}
	switch mode {
	case "compare", "collections":
		o.Rivals, err = harness.FindRivals(o.Against)
	case "churn", "messages", "tls", "expiry", "cache", "migrate", "replica":
		if o.Rivals, err = harness.FindRivals(o.Against); len(o.Rivals) > 1 {
			err = fmt.Errorf("-against: %s mode accepts only one server", mode)
		}
	case "documents", "search", "scrub", "serial", "files", "proxy":
		if o.Against != "" {
			o.Rivals, err = harness.FindRivals(o.Against)
		}
	case "snapshots", "cold", "applications", "queries": // these modes choose their own rival
	default:
		if o.Against != "" {
			err = fmt.Errorf("%s mode does not support -against", mode)
		}
	}
	if err != nil {
		return err
	}
	if o.Dir, err = os.MkdirTemp(o.Dir, "cairn-bench"); err != nil {
		return err
	}
	defer os.RemoveAll(o.Dir)
	if o.ReplicaDir != "" {
		dir, err := os.MkdirTemp(o.ReplicaDir, "cairn-bench")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if err := os.Symlink(dir, filepath.Join(o.Dir, "replica")); err != nil {
			return err
		}
	}
	switch mode {
	case "compare":
		return inmemory.Strings(ctx, o, binary)
	case "collections":
		return inmemory.Collections(ctx, o, binary)
	case "size":
		return collections.Size(ctx, o, binary)
	case "popping":
		return collections.Popping(ctx, o, binary)
	case "churn":
		return collections.Churn(ctx, o, binary)
	case "packing":
		return collections.Packing(ctx, o, binary)
	case "documents":
		return documents.Run(ctx, o, binary, os.Stdout)
	case "search":
		return searchbench.Run(ctx, o, binary, os.Stdout)
	case "queries":
		return searchbench.Queries(ctx, o, binary, os.Stdout)
	case "messages":
		return inmemory.Messages(ctx, o, binary)
	case "tls":
		return inmemory.TLS(ctx, o, binary)
	case "expiry":
		return inmemory.Expiry(ctx, o, binary)
	case "cold":
		return cold.Run(ctx, o, binary)
	case "applications":
		return applications.Run(ctx, o, binary, os.Stdout)
	case "scale":
		return scale.Run(ctx, o, binary, os.Stdout)
	case "files":
		return manyfiles.Run(ctx, o, binary, os.Stdout)
	case "cache":
		return cache.Run(ctx, o, binary, os.Stdout)
	case "compression":
		return cold.Compression(ctx, o, binary, os.Stdout)
	case "migrate":
		return transfer.Migrate(ctx, o, binary)
	case "failover":
		return transfer.Failover(ctx, o, binary)
	case "replica":
		return inmemory.Replica(ctx, o, binary)
	case "proxy":
		return inmemory.Proxy(ctx, o, binary)
	case "serial":
		return serial.Run(ctx, o, binary, os.Stdout)
	case "fullsync":
		return transfer.FullSync(ctx, o, binary)
	case "catchup":
		return transfer.CatchUp(ctx, o, binary)
	case "backup":
		return transfer.Backup(ctx, o, binary)
	case "snapshots":
		return transfer.Snapshots(ctx, o, binary)
	case "scrub":
		return scrub.Run(ctx, o, binary)
	case "purge":
		return purge.Run(ctx, o, binary, os.Stdout)
	case "import":
		return transfer.Import(ctx, o, binary)
	case "profile":
		return inmemory.Profile(ctx, o, binary, documents.ProfileCommands())
	}
	return errors.New("unknown mode " + mode)
}
