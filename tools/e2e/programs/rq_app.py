"""RQ with two queues, dependencies and scheduled jobs."""
from datetime import timedelta

import redis
from rq import Queue

from harness import URL, executed, run_rounds, same, submitted

db = redis.Redis.from_url(URL)
urgent, default = Queue("urgent", connection=db), Queue(connection=db)


def run_round(n):
    default.enqueue_in(timedelta(seconds=2), executed, submitted(f"{n}:scheduled"))
    first = urgent.enqueue(executed, submitted(f"{n}:first"))
    second = default.enqueue(executed, submitted(f"{n}:second"), depends_on=first)
    same(second.latest_result(timeout=90).return_value, f"{n}:second")
    same([q.failed_job_registry.count for q in (urgent, default)], [0, 0])


run_rounds(run_round)
