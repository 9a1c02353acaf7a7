"""Usage: proxy.py PORT PROTOCOL NAME HASH_TAG...

Runs the workload of proxy_goredis_test.go with redis-py's standalone client, until standard input
is closed.
"""
import queue
import select
import sys
import threading

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

port, protocol, name, *tags = sys.argv[1:]
options = {"protocol": 3} if protocol == "3" else {}
db = redis.Redis("127.0.0.1", int(port), decode_responses=True, retry=Retry(NoBackoff(), 0), **options)
push_next = db.register_script(f"return redis.call('RPUSH', KEYS[1], redis.call('INCR', KEYS[2])) -- {name}")


def same(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def keys(kind):
    return [f"{tag}{name}:{kind}" for tag in tags]


def pipeline(n, repeats=4):
    p = db.pipeline(transaction=False)
    for key in keys("counter") * repeats:
        p.incr(key)
    same(p.execute(), [repeats * (n - 1) + i + 1 for i in range(repeats) for _ in tags])


def cross_slot(n):
    values = {key: f"{key}{n}" for key in keys("string")}
    same(db.mset(values), True)
    same(db.mget(list(values)), list(values.values()))
    same(set(db.scan_iter(f"*{name}:string", 30)), set(values))
    same(db.delete(*values), len(values))


def increment(key, n, conflict=False):
    """Return whether the transaction was executed."""
    with db.pipeline() as p:
        p.watch(key)
        if conflict:
            db.set(key, n)
        p.multi()
        try:
            same(p.incr(key).incr(f"{key}:copy").execute(), [n, n])
        except redis.WatchError as e:
            same(str(e), "Watched variable changed.")  # a lost connection raises WatchError too
            return False
    return True


def transactions(n):
    for key in keys("watched"):
        # A watch is lost when its slot changes owner, which aborts the transaction.
        assert any(increment(key, n) for _ in range(5)), f"every transaction on {key} was aborted"
    same(increment(keys("watched")[n % len(tags)], n, conflict=True), False)


def scripts_and_pops(n):
    for key in keys("list"):
        same(push_next([key, f"{key}:next"]), 1)
        same(list(db.blpop(key, 60)), [key, str(n)])


def main():
    blocked, popped = keys("blocked")[0], queue.Queue()
    threading.Thread(target=lambda: popped.put(db.blpop(blocked)), daemon=True).start()
    subscriber = db.pubsub()
    subscriber.subscribe(name)
    same(subscriber.get_message(timeout=60)["type"], "subscribe")
    n = 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        n += 1
        for step in (pipeline, cross_slot, transactions, scripts_and_pops):
            step(n)
        same(db.publish(name, n), 1)
        same(subscriber.get_message(timeout=60)["data"], str(n))
        same(db.incr(f"rounds:{name}"), n)
    same(list(popped.get(timeout=60)), [blocked, "released"])
    print(n, "rounds", file=sys.stderr)
    print("ok")


main()
