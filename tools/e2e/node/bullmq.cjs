// BullMQ: two workers run jobs of every kind, and queue events report their completion.
const assert = require('node:assert');
const { FlowProducer, Queue, QueueEvents, Worker } = require('bullmq');
const { connect, mode, retry, Rounds, run } = require('./application.cjs');

const kinds = [
  {},
  { delay: 20 },
  { priority: 3 },
  { attempts: 2, backoff: 10 }, // its first attempt fails
];

run(async () => {
  // BullMQ's scripts require all keys of a queue to be in one slot in a cluster.
  const options = () => ({ prefix: '{bull}', connection: connect({ maxRetriesPerRequest: null }) });
  const queue = new Queue('sums', options());
  let flows = new FlowProducer(options());
  // Read from the start of the stream, because waitUntilReady does not wait for the first XREAD.
  // The events of a job that finishes before then would be missed.
  const events = new QueueEvents('sums', { ...options(), lastEventId: '0-0' });
  const done = new Map(); // number of completions per job
  const errors = new Set();
  let stalled = 0;
  events.on('stalled', () => { stalled++; });
  const workers = [1, 2].map(() => new Worker('sums', async (job) => {
    if (job.opts.attempts === 2 && job.attemptsMade === 0) throw new Error('try again');
    done.set(job.id, (done.get(job.id) ?? 0) + 1);
    // A command that a node rejects during a failover would fail the job.
    const parts = Object.values(await retry(() => job.getChildrenValues()));
    return job.data.terms.concat(parts).reduce((a, b) => a + b, 0);
  }, { ...options(), concurrency: 4, lockDuration: 5000, stalledInterval: 1000, maxStalledCount: 100 }));
  for (const w of [queue, flows, events, ...workers]) w.on('error', (e) => errors.add(e.message));
  await events.waitUntilReady();

  const sums = new Rounds(4, async (n) => {
    const kind = n % 5;
    if (kind < kinds.length) {
      const job = await retry(() => queue.add('sum', { terms: [n, 1] }, { jobId: `job${n}`, ...kinds[kind] }));
      assert.strictEqual(await job.waitUntilFinished(events, 60_000), n + 1);
      return;
    }
    const child = (i) => ({ name: 'part', queueName: 'sums', data: { terms: [n, i] }, opts: { jobId: `job${n}-${i}` } });
    const flow = {
      name: 'whole', queueName: 'sums', data: { terms: [1] }, opts: { jobId: `job${n}` }, children: [child(0), child(1)],
    };
    // If a node rejects a transaction, ioredis still assumes that the node has loaded its scripts.
    // Only a new connection resets that.
    const { job } = await retry(() => flows.add(flow).catch((e) => {
      errors.add(`flow: ${e.message}`);
      flows = new FlowProducer(options());
      throw e;
    }));
    assert.strictEqual(await job.waitUntilFinished(events, 60_000), 2 * n + 2);
  });
  const again = () => [...done.values()].reduce((a, b) => a + b - 1, 0);
  return {
    rounds: [sums],
    undisturbed: () => assert.deepStrictEqual([again(), stalled], [0, 0]),
    finish: async () => {
      const jobs = sums.count + 2 * Math.floor(sums.count / 5);
      console.error(`${jobs} jobs, ${again()} done again, ${stalled} stalled, errors: ${[...errors]}`);
      assert.strictEqual(done.size, jobs);
      await retry(async () => { // the last events may still be in flight
        assert.strictEqual((await queue.getJobCounts()).completed, jobs);
        assert.ok(again() <= stalled, 'a job ran twice although it had not stalled');
      });
      // A worker closes by disconnecting and then awaiting its BZPOPMIN, without a timeout. A
      // cluster client may be redirecting that command, because the slot has just moved.
      if (mode !== 'cluster') await Promise.all(workers.map((w) => w.close()));
    },
  };
});
