package e2e

import (
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestClientsOfModuleTypes uses the typed JSON, probabilistic and time series commands of client
// libraries, on one node and on a cluster.
func TestClientsOfModuleTypes(t *testing.T) {
	testnode.Parallel(t)
	standalone, cluster := testnode.StartCairn(t), testnode.StartCluster(t, 2)[0]
	for mode, n := range map[string]*testnode.Node{"standalone": standalone, "cluster": cluster} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/go-redis with RESP%d", mode, protocol), func(t *testing.T) {
				db := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{n.Addr()}, Protocol: protocol, IsClusterMode: n == cluster})
				defer db.Close()
				goRedisModuleTypes(t, db, fmt.Sprintf("go%d:", protocol))
			})
			t.Run(fmt.Sprintf("%s/rueidis with RESP%d", mode, protocol), func(t *testing.T) { rueidisModuleTypes(t, n.Addr(), protocol) })
		}
	}
	t.Run("node-redis and redis-om", func(t *testing.T) { // one process, because loading the libraries is slow
		runScript(t, nodeWith(t, "redis-om"), filepath.Join("node", "documents.cjs"), strconv.Itoa(standalone.Port), strconv.Itoa(cluster.Port))
	})
}

// printsAs returns a function that checks a client's result, as fmt.Sprint formats it.
func printsAs(t *testing.T, want string) func(got any, err error) {
	return func(got any, err error) {
		t.Helper()
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("got %v and the error %v, want %s", got, err, want)
		}
	}
}

func goRedisModuleTypes(t *testing.T, db redis.UniversalClient, prefix string) {
	ctx, is := t.Context(), func(want string) func(any, error) { return printsAs(t, want) }
	doc := prefix + "json"
	is("OK")(db.JSONSet(ctx, doc, "$", map[string]any{"n": 1, "tags": []string{"a"}}).Result())
	is("[2]")(db.JSONArrAppend(ctx, doc, "$.tags", `"b"`).Result())
	is("[1]")(db.JSONArrIndex(ctx, doc, "$.tags", `"b"`).Result())
	is("[2.5]")(db.JSONNumIncrBy(ctx, doc, "$.n", 1.5).Result())
	is("OK")(db.JSONMerge(ctx, doc, "$", `{"x":{"y":true}}`).Result())
	is("[[n tags x]]")(db.JSONObjKeys(ctx, doc, "$").Result())
	is("1")(db.JSONDel(ctx, doc, "$..y").Result())
	is(`{"n":2.5,"tags":["a","b"],"x":{}}`)(db.JSONGet(ctx, doc).Result())
	is("[[2.5] <nil>]")(db.JSONMGet(ctx, "$.n", doc, "{"+doc+"}absent").Result())

	bf := prefix + "bf"
	is("OK")(db.BFReserve(ctx, bf, 0.001, 1000).Result())
	is("[true true false]")(db.BFMAdd(ctx, bf, "a", "b", "a").Result())
	for iterator := int64(0); ; {
		chunk, err := db.BFScanDump(ctx, bf, iterator).Result()
		if iterator = chunk.Iter; err != nil || iterator == 0 {
			is("0")(iterator, err)
			break
		}
		is("OK")(db.BFLoadChunk(ctx, bf+"copy", iterator, chunk.Data).Result())
	}
	is("[true false]")(db.BFMExists(ctx, bf+"copy", "a", "c").Result())
	filter, err := db.BFInfo(ctx, bf).Result()
	is("[1000 2]")([]int64{filter.Capacity, filter.ItemsInserted}, err)

	is("true")(db.CFAdd(ctx, prefix+"cf", "a").Result())
	is("false")(db.CFAddNX(ctx, prefix+"cf", "a").Result())
	cuckoo, err := db.CFInfo(ctx, prefix+"cf").Result()
	is("1")(cuckoo.NumItemsInserted, err)
	is("OK")(db.CMSInitByDim(ctx, prefix+"cms", 100, 4).Result())
	is("[3]")(db.CMSIncrBy(ctx, prefix+"cms", "a", 3).Result())
	sketch, err := db.CMSInfo(ctx, prefix+"cms").Result()
	is("[100 4 3]")([]int64{sketch.Width, sketch.Depth, sketch.Count}, err)
	is("OK")(db.TopKReserve(ctx, prefix+"top", 2).Result())
	is("[  ]")(db.TopKAdd(ctx, prefix+"top", "a", "a", "b").Result())
	is("map[a:2 b:1]")(db.TopKListWithCount(ctx, prefix+"top").Result())
	is("{2 8 7 0.9}")(db.TopKInfo(ctx, prefix+"top").Result())
	is("OK")(db.TDigestCreate(ctx, prefix+"td").Result())
	is("OK")(db.TDigestAdd(ctx, prefix+"td", 1, 2, 3).Result())
	is("[1 3]")(db.TDigestQuantile(ctx, prefix+"td", 0, 1).Result())
	digest, err := db.TDigestInfo(ctx, prefix+"td").Result()
	is("3")(digest.Observations, err)

	ts, sums := prefix+"ts", "{"+prefix+"ts}sums"
	is("OK")(db.TSCreateWithArgs(ctx, ts, &redis.TSOptions{Labels: map[string]string{"room": "7"}}).Result())
	is("OK")(db.TSCreate(ctx, sums).Result())
	is("OK")(db.TSCreateRule(ctx, ts, sums, redis.Sum, 10).Result())
	is("1")(db.TSAdd(ctx, ts, 1, 1.5).Result())
	is("[2 11]")(db.TSMAdd(ctx, [][]any{{ts, 2, 2}, {ts, 11, 4}}).Result())
	last, err := db.TSGet(ctx, ts).Result()
	is("[11 4]")([]any{last.Timestamp, last.Value}, err)
	samples, err := db.TSRange(ctx, sums, 0, 100).Result()
	if is("1")(len(samples), err); len(samples) == 1 {
		is("3.5")(samples[0].Value, nil)
	}
	info, err := db.TSInfo(ctx, ts).Result()
	is("3")(info["totalSamples"], err)
}

func rueidisModuleTypes(t *testing.T, addr string, protocol int) {
	db, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, AlwaysRESP2: protocol == 2, DisableCache: protocol == 2})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	is := func(want string) func(any, error) { return printsAs(t, want) }
	run := func(c rueidis.Completed) rueidis.RedisResult { return db.Do(t.Context(), c) }
	prefix := fmt.Sprintf("rueidis%d:", protocol)
	doc, bf, ts := prefix+"json", prefix+"bf", prefix+"ts"

	is("OK")(run(db.B().JsonSet().Key(doc).Path("$").Value(rueidis.JSON(map[string]any{"tags": []string{"a"}})).Build()).ToString())
	cached := func() (string, error) {
		return db.DoCache(t.Context(), db.B().JsonGet().Key(doc).Path("$.tags").Cache(), time.Hour).ToString()
	}
	is(`[["a"]]`)(cached())
	is("[2]")(run(db.B().JsonArrappend().Key(doc).Path("$.tags").Value(`"b"`).Build()).AsIntSlice())
	poll.Until(t, "the cached document is invalidated", func() bool {
		text, _ := cached()
		return text == `[["a","b"]]`
	})
	documents, err := rueidis.JsonMGet(db, t.Context(), []string{doc, prefix + "absent"}, "$.tags[0]")
	is("2")(len(documents), err)
	first := documents[doc]
	is(`["a"]`)(first.ToString())

	is("OK")(run(db.B().BfReserve().Key(bf).ErrorRate(0.001).Capacity(1000).Build()).ToString())
	is("true")(run(db.B().BfAdd().Key(bf).Item("a").Build()).AsBool())
	is("[true false]")(run(db.B().BfMexists().Key(bf).Item("a", "b").Build()).AsBoolSlice())
	info, err := run(db.B().BfInfo().Key(bf).Build()).AsIntMap()
	is("1000")(info["Capacity"], err)

	is("1")(run(db.B().TsAdd().Key(ts).Timestamp("1").Value(1.5).Labels().Labels("room", "7").Build()).AsInt64())
	is("2")(run(db.B().TsIncrby().Key(ts).Value(1).Timestamp("2").Build()).AsInt64())
	buckets, err := run(db.B().TsRange().Key(ts).Fromtimestamp("-").Totimestamp("+").AggregationSum().Bucketduration(10).Build()).ToArray()
	if is("1")(len(buckets), err); len(buckets) == 1 {
		bucket, err := buckets[0].ToArray()
		is("2")(len(bucket), err)
		is("4")(bucket[len(bucket)-1].AsFloat64())
	}
}
