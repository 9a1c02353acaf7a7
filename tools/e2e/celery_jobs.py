"""Celery: results, groups, chords, chains, events and broadcasts, with two workers that also load this file.

    JOBS_URL=redis://127.0.0.1:6379 python3 celery_jobs.py

Prints "working" once the workers are up, and "ok" if all checks pass.
"""
import os
import sys
import threading
import time

from celery import Celery, chain, chord, group

url = os.environ["JOBS_URL"]
app = Celery("celery_jobs", broker=url, backend=url)
app.conf.update(task_acks_late=True, worker_send_task_events=True)
if url.startswith("sentinel:"):
    app.conf.update(broker_transport_options={"master_name": "mymaster"}, result_backend_transport_options={"master_name": "mymaster"})


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True, default_retry_delay=0.01)
def second_try(self, n):
    if self.request.retries == 0:
        raise self.retry()
    return n


def main():
    timeout = 0.5
    while len(app.control.ping(timeout=timeout, limit=2)) < 2:
        timeout = min(2 * timeout, 4)  # on a busy machine, both replies may take longer
    print("working", flush=True)
    succeeded, subscribed = set(), threading.Event()

    def listen():
        with app.connection() as c:
            handlers = {"task-succeeded": lambda e: succeeded.add(e["uuid"]), "worker-heartbeat": lambda _: subscribed.set()}
            receiver = app.events.Receiver(c, handlers=handlers)
            receiver.capture(limit=None, timeout=None, wakeup=True)

    threading.Thread(target=listen, daemon=True).start()
    # Events use pub/sub, so those that precede the subscription are not delivered.
    assert subscribed.wait(60), "no heartbeat has arrived"
    for n in range(int(os.environ.get("ROUNDS", 3))):
        sums = group(add.s(i, n) for i in range(20))()
        assert sums.get(timeout=60) == [i + n for i in range(20)]
        assert chord([add.s(i, n) for i in range(20)])(total.s()).get(timeout=60) == sum(range(20)) + 20 * n
        assert chain(add.s(1, n), add.s(2), second_try.s())().get(timeout=60) == n + 3
        assert add.apply_async((n, 1), countdown=0.1).get(timeout=60) == n + 1
    deadline = time.monotonic() + 60
    while not {r.id for r in sums.results} <= succeeded:
        assert time.monotonic() < deadline, "events are missing"
        time.sleep(0.01)
    print(len(succeeded), "events", file=sys.stderr)


if __name__ == "__main__":
    main()
    print("ok")
