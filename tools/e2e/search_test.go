package e2e

import (
	"encoding/binary"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestSearchClients runs search libraries on one node and on a cluster.
func TestSearchClients(t *testing.T) {
	testnode.Parallel(t)
	standalone, cluster := testnode.StartCairn(t), testnode.StartCluster(t, 3)[0]
	for mode, n := range map[string]*testnode.Node{"standalone": standalone, "cluster": cluster} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/go-redis with RESP%d", mode, protocol), func(t *testing.T) {
				db := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{n.Addr()}, Protocol: protocol, IsClusterMode: n == cluster})
				defer db.Close()
				name := fmt.Sprintf("go%d", protocol)
				goRedisQueries(t, db, name)
				goRedisDefinitions(t, db, name)
			})
		}
	}
	// Each script serves both modes, because loading the libraries is slow.
	ports := []string{strconv.Itoa(standalone.Port), strconv.Itoa(cluster.Port)}
	t.Run("redis-om, LangChain and LangGraph", func(t *testing.T) {
		runScript(t, nodeWith(t, "@langchain/langgraph-checkpoint-redis/package.json"), filepath.Join("node", "search.cjs"), ports[0], ports[1])
	})
	t.Run("RedisVL", func(t *testing.T) { runScript(t, testnode.RedisVL(t), "search_redisvl.py", ports[0], ports[1]) })
}

func float32Blob(v ...float32) (blob []byte) {
	for _, f := range v {
		blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(f))
	}
	return blob
}

// hitsOf summarizes a result as its total, followed by the key and the fields of each hit.
func hitsOf(res redis.FTSearchResult, err error) (any, error) {
	hits := []any{res.Total}
	for _, d := range res.Docs {
		_, id, _ := strings.Cut(d.ID, ":")
		if hits = append(hits, id); len(d.Fields) > 0 {
			hits = append(hits, d.Fields)
		}
	}
	return hits, err
}

func goRedisQueries(t *testing.T, db redis.UniversalClient, name string) {
	ctx, is := t.Context(), func(want string) func(any, error) { return printsAs(t, want) }
	is("OK")(db.FTCreate(ctx, name, &redis.FTCreateOptions{OnHash: true, Prefix: []any{name + ":"}},
		&redis.FieldSchema{FieldName: "title", FieldType: redis.SearchFieldTypeText, Weight: 2},
		&redis.FieldSchema{FieldName: "color", FieldType: redis.SearchFieldTypeTag},
		&redis.FieldSchema{FieldName: "price", FieldType: redis.SearchFieldTypeNumeric, Sortable: true},
		&redis.FieldSchema{FieldName: "v", FieldType: redis.SearchFieldTypeVector, VectorArgs: &redis.FTVectorArgs{
			HNSWOptions: &redis.FTHNSWOptions{Type: "FLOAT32", Dim: 2, DistanceMetric: "L2"}}}).Result())
	for i, title := range []string{"red kettle", "green kettles", "red lamp", "green chair"} {
		color, _, _ := strings.Cut(title, " ")
		is("5")(db.HSet(ctx, fmt.Sprint(name, ":", i), "title", title, "color", color, "price", 10*i, "v", float32Blob(float32(i), 0), "stock", i%2).Result())
	}
	search := func(query string, o redis.FTSearchOptions) (any, error) {
		return hitsOf(db.FTSearchWithArgs(ctx, name, query, &o).Result())
	}
	byPrice := []redis.FTSearchSortBy{{FieldName: "price", Desc: true}}
	is("[2 1 0]")(search("kettle", redis.FTSearchOptions{NoContent: true, SortBy: byPrice}))
	is("[4 2 map[cost:20]]")(search("*", redis.FTSearchOptions{
		SortBy: byPrice, LimitOffset: 1, Limit: 1, Return: []redis.FTSearchReturn{{FieldName: "price", As: "cost"}}}))
	is("[1]")(search("@color:{red} @price:[(0 +inf]", redis.FTSearchOptions{CountOnly: true}))
	is("[2 3 map[d:0] 1 map[d:4]]")(search("(@color:{$color})=>[KNN 2 @v $v AS d]", redis.FTSearchOptions{
		Params: map[string]any{"color": "green", "v": float32Blob(3, 0)},
		SortBy: []redis.FTSearchSortBy{{FieldName: "d", Asc: true}}, Return: []redis.FTSearchReturn{{FieldName: "d"}}}))
	scored, err := db.FTSearchWithArgs(ctx, name, "lamp", &redis.FTSearchOptions{WithScores: true}).Result()
	if is("1")(len(scored.Docs), err); len(scored.Docs) == 1 {
		is("true")(*scored.Docs[0].Score > 0, nil)
	}
	groups, err := db.FTAggregateWithArgs(ctx, name, "*", &redis.FTAggregateOptions{
		Steps: []redis.FTAggregateStep{
			{GroupBy: &redis.FTAggregateGroupBy{Fields: []any{"@color"}, Reduce: []redis.FTAggregateReducer{
				{Reducer: redis.SearchSum, Args: []any{"@price"}, As: "sum"}}}},
			{SortBy: &redis.FTAggregateSortByStep{Fields: []redis.FTAggregateSortBy{{FieldName: "@sum", Asc: true}}}},
		},
	}).Result()
	if is("<nil>")(err, nil); err == nil {
		is("[{map[color:red sum:20]} {map[color:green sum:40]}]")(groups.Rows, nil)
	}
}

func goRedisDefinitions(t *testing.T, db redis.UniversalClient, name string) {
	ctx, is := t.Context(), func(want string) func(any, error) { return printsAs(t, want) }
	keys := &redis.FTSearchOptions{NoContent: true, SortBy: []redis.FTSearchSortBy{{FieldName: "price", Asc: true}}}
	info, err := db.FTInfo(ctx, name).Result()
	if is("[4 4 HASH]")([]any{info.NumDocs, len(info.Attributes), info.IndexDefinition.KeyType}, err); len(info.Attributes) == 4 {
		is("[2 true HNSW 2]")([]any{info.Attributes[0].Weight, info.Attributes[2].Sortable, info.Attributes[3].Algorithm, info.Attributes[3].Dim}, nil)
	}
	is("[green red]")(db.FTTagVals(ctx, name, "color").Result())
	is("OK")(db.FTAliasAdd(ctx, name, name+"-alias").Result())
	is("OK")(db.FTAlter(ctx, name, false, []any{"stock", "NUMERIC"}).Result())
	poll.Until(t, "the new field is indexed", func() bool {
		got, _ := hitsOf(db.FTSearchWithArgs(ctx, name+"-alias", "@stock:[1 1]", keys).Result())
		return fmt.Sprint(got) == "[2 1 3]"
	})
	is("OK")(db.FTSynUpdate(ctx, name, "lights", []any{"lamp", "lantern"}).Result())
	is("[1 2]")(hitsOf(db.FTSearchWithArgs(ctx, name, "lantern", keys).Result()))
	is("OK")(db.FTDropIndexWithArgs(ctx, name, &redis.FTDropIndexOptions{DeleteDocs: true}).Result())
	for i := range 4 {
		is("0")(db.Exists(ctx, fmt.Sprint(name, ":", i)).Result())
	}
	is(name+": no such index")(db.FTSearch(ctx, name, "*").Err(), nil)
}
