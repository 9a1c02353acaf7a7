"""redis-py's default pipeline, which is a transaction, with keys in many slots."""
import redis

from harness import URL, run_rounds, same

db = redis.Redis.from_url(URL, decode_responses=True)


def run_round(n):
    p, want = db.pipeline(), []
    for i in range(1, 13):
        p.incrby(f"visits:{i}", i).hset(f"user:{i}", "seen", n).hgetall(f"user:{i}")
        want += [i * n, int(n == 1), {"seen": str(n)}]
    p.mget(f"visits:{i}" for i in range(1, 13))
    want.append([str(i * n) for i in range(1, 13)])
    same(p.execute(), want)


run_rounds(run_round)
