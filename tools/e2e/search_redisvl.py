"""Usage: search_redisvl.py STANDALONE_PORT CLUSTER_PORT
       search_redisvl.py proxy PORT

Uses RedisVL's indexes, queries, semantic cache and semantic router. With a proxy, it repeats until
standard input is closed.
"""
import re
import select
import sys

import numpy
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, TextQuery, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.utils.vectorize import CustomVectorizer

TOPICS = ("cat|kitten|dog", "car|bus|train", "soup|bread|tea")


def embed(text, **_):
    """Count the words of each topic."""
    return [0.01 + len(re.findall(topic, text)) for topic in TOPICS]


def same(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


NOTES = [
    {"name": "n1", "text": "a cat and a kitten", "kind": "pet", "year": 2020, "place": "13.40,52.52"},
    {"name": "n2", "text": "a dog in a car", "kind": "pet", "year": 2024, "place": "13.41,52.52"},
    {"name": "n3", "text": "the bus to the trains", "kind": "road-trip", "year": 2023, "place": "2.35,48.86"},
    {"name": "n4", "text": "soup and bread", "year": 2021, "place": "2.36,48.86"},
]


def indexes(db, storage, algorithm):
    name = f"vl-{storage}"
    index = SearchIndex.from_dict({
        "index": {"name": name, "prefix": name, "storage_type": storage},
        "fields": [
            {"name": "name", "type": "tag"},
            {"name": "text", "type": "text"},
            {"name": "kind", "type": "tag", "attrs": {"index_missing": True}},
            {"name": "year", "type": "numeric", "attrs": {"sortable": True}},
            {"name": "place", "type": "geo"},
            {"name": "embedding", "type": "vector",
             "attrs": {"dims": len(TOPICS), "algorithm": algorithm, "distance_metric": "cosine", "datatype": "float32"}},
        ],
    }, redis_client=db)
    index.create(overwrite=True)
    encode = list if storage == "json" else lambda v: numpy.array(v, dtype=numpy.float32).tobytes()
    index.load([dict(note, embedding=encode(embed(note["text"]))) for note in NOTES], id_field="name")
    same(index.info()["num_docs"], len(NOTES))
    same(SearchIndex.from_existing(name, redis_client=db).schema.to_dict(), index.schema.to_dict())

    def names(query):
        return [row["name"] for row in index.query(query)]

    def filtered(expression):
        return names(FilterQuery(expression, return_fields=["name"], sort_by="year"))

    fields = {"vector_field_name": "embedding", "return_fields": ["name"]}
    same(names(VectorQuery(embed("cat"), num_results=2, **fields)), ["n1", "n2"])
    same(names(VectorQuery(embed("cat"), num_results=1, filter_expression=Num("year") > 2020, **fields)), ["n2"])
    same(names(VectorRangeQuery(embed("bus"), distance_threshold=0.4, **fields)), ["n3", "n2"])
    same(filtered(Tag("kind") == ["road-trip", "none"]), ["n3"])
    same(filtered((Tag("kind") != "pet") & (Num("year") <= 2022)), ["n4"])
    same(filtered(Tag("kind").is_missing()), ["n4"])
    same(filtered((Text("text") % "kit*") | (Text("text") % "%sop%")), ["n1", "n4"])
    same(filtered(Geo("place") == GeoRadius(13.4, 52.5, 10, "km")), ["n1", "n2"])
    same(index.query(CountQuery(Tag("kind") == "pet")), 2)
    # Scores depend on the statistics of each shard.
    same(sorted(names(TextQuery("train dog", "text", return_fields=["name"], stopwords=None))), ["n2", "n3"])
    same(names(AggregateHybridQuery("dog", "text", embed("dog car"), num_results=1, stopwords=None, **fields)), ["n2"])
    pages = index.paginate(FilterQuery(return_fields=["name"], sort_by="year"), page_size=3)
    same([[row["name"] for row in page] for page in pages], [["n1", "n4", "n3"], ["n2"]])
    index.delete(drop=True)
    same((index.exists(), db.exists(f"{name}:n1")), (False, 0))


def semantic_cache(db):
    def open_cache():
        return SemanticCache("vl-cache", distance_threshold=0.1, ttl=3600, vectorizer=CustomVectorizer(embed), redis_client=db,
                             filterable_fields=[{"name": "user", "type": "tag"}])

    cache = open_cache()
    cache.store("what does a cat eat?", "fish", filters={"user": "ada"})
    key = cache.store("when is the next bus?", "at noon", metadata={"line": 7}, filters={"user": "bob"})
    cache = open_cache()  # compares its schema with FT.INFO
    same([hit["response"] for hit in cache.check("what does a kitten eat?")], ["fish"])
    same(cache.check("what does a kitten eat?", filter_expression=Tag("user") == "bob"), [])
    same(cache.check("is there any soup?"), [])
    same(cache.check("when is the next train?")[0]["metadata"], {"line": 7})
    cache.drop(keys=[key])
    same(cache.check("when is the next train?"), [])
    cache.delete()


def semantic_router(db):
    routes = [Route(name="pets", references=["a cat", "a dog"]), Route(name="travel", references=["a bus"])]
    router = SemanticRouter("vl-router", routes, vectorizer=CustomVectorizer(embed), redis_client=db)
    same([router(text).name for text in ("my kitten", "my train", "my tea")], ["pets", "travel", None])
    router.delete()


def workload(db):
    indexes(db, "hash", "flat")
    indexes(db, "json", "hnsw")
    semantic_cache(db)
    semantic_router(db)


def main():
    if sys.argv[1] == "proxy":
        db = redis.Redis("127.0.0.1", int(sys.argv[2]), retry=Retry(NoBackoff(), 0))
        while not select.select([sys.stdin], [], [], 0)[0]:
            workload(db)
            db.incr("rounds:redisvl")
    else:
        standalone, cluster = map(int, sys.argv[1:])
        workload(redis.Redis("127.0.0.1", standalone))
        workload(redis.RedisCluster("127.0.0.1", cluster))
    print("ok")


main()
