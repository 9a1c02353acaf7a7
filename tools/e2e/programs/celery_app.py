"""Celery with chords and delayed tasks. The workers load this file too."""
from celery import Celery, chord

from harness import URL, executed, run_rounds, same, submitted

app = Celery("celery_app", broker=URL, backend=URL)


@app.task
def work(job):
    return executed(job)


@app.task
def collect(results, job):
    executed(job)
    return results


def run_round(n):
    work.apply_async([submitted(f"{n}:delayed")], countdown=2, ignore_result=True)
    parts = [submitted(f"{n}:part{i}") for i in range(4)]
    result = chord([work.s(job) for job in parts])(collect.s(submitted(f"{n}:chord")))
    same(result.get(timeout=90), parts)


if __name__ == "__main__":
    run_rounds(run_round)
