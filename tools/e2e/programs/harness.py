"""Connects the Python programs to TestProgramsThroughProxy, which describes their environment."""
import os
import select
import sys

import redis

URL = os.environ["REDIS_URL"]


def same(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def record(ledger, job):
    with open(os.path.join(os.environ["LEDGER_DIR"], ledger), "a") as f:
        f.write(f"{job}\n")
    return job


def submitted(job):
    return record("submitted", job)


def executed(job):
    return record("executed", job)


def run_rounds(run_round):
    """Call run_round with 1, 2 and so on, until standard input is closed."""
    db, n = redis.Redis.from_url(URL), 0
    while not select.select([sys.stdin], [], [], 0.2)[0]:
        n += 1
        run_round(n)
        same(db.incr(os.environ["ROUNDS_KEY"]), n)
    print(n, "rounds", file=sys.stderr)
    print("ok")
