"""Django's built-in Redis cache, whose set_many sends MSET and EXPIRE in a transaction."""
import redis
from django.conf import settings
from django.core.cache import cache

from harness import URL, run_rounds, same

backend = "django.core.cache.backends.redis.RedisCache"
settings.configure(CACHES={"default": {"BACKEND": backend, "LOCATION": URL}})
db = redis.Redis.from_url(URL)


def pages(n):
    return {f"page:{n}:{i}": {"round": n, "page": i} for i in range(12)}


def run_round(n):
    same(cache.set_many(pages(n), 3600), [])
    same(cache.get_many([*pages(n - 1), *pages(n)]), pages(n - 1) | pages(n))
    assert db.ttl(cache.make_key(f"page:{n}:{n % 12}")) > 0
    cache.delete_many(pages(n - 1))
    same(cache.get_many(pages(n - 1)), {})
    same(cache.add("hits", 0, None), n == 1)
    same(cache.incr("hits"), n)


cache.set_many(pages(0), None)
run_rounds(run_round)
