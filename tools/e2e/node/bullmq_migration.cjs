// BullMQ: a queue moves from a Redis to a cluster while it has jobs in every state.
//
//     node bullmq_migration.cjs cluster PORT...   with the port of Redis in SOURCE_PORT
//
// It works on Redis until its standard input is closed, and prints "stopped". Once the cluster has the
// key {bar}moved, it finishes the jobs there, and prints "ok" if each has run exactly once.
const assert = require('node:assert');
const { Queue, Worker } = require('bullmq');
const { connect, pause, retry } = require('./application.cjs');

const kinds = [{}, { priority: 3 }, { attempts: 2, backoff: 10 }, { delay: 3_600_000 }];
const done = [];

function open(options, msPerJob) {
  const worker = new Worker('mail', async (job) => {
    if (job.opts.attempts === 2 && job.attemptsMade === 0) throw new Error('try again');
    await pause(msPerJob);
    done.push(job.data.n);
  }, options());
  return { worker, queue: new Queue('mail', options()) };
}

async function main() {
  let added = 0;
  let stopped = false;
  process.stdin.on('end', () => { stopped = true; }).resume();
  const old = open(() => ({ connection: { host: '127.0.0.1', port: Number(process.env.SOURCE_PORT) } }), 100);
  while (!stopped) { // jobs arrive faster than they are done
    await old.queue.add('send', { n: added }, kinds[added % kinds.length]);
    if (++added === 20) console.log('working');
    await pause(20);
  }
  await Promise.all([old.worker.close(), old.queue.close()]);
  const doneBefore = done.length;
  console.log('stopped');

  const cluster = connect();
  while (!await cluster.exists('{bar}moved')) await pause(50);
  const { queue } = open(() => ({ prefix: '{bull}', connection: connect({ maxRetriesPerRequest: null }) }), 0);
  await queue.add('send', { n: added++ }); // its ID must follow those from Redis
  await queue.promoteJobs({ count: added });
  await retry(async () => assert.strictEqual(await queue.getCompletedCount(), added), 2400);
  assert.deepStrictEqual(done.toSorted((a, b) => a - b), Array.from({ length: added }, (_, n) => n));
  console.error(`${doneBefore} of ${added} jobs ran on Redis`);
  console.log('ok');
}

main().then(() => process.exit(0), (e) => {
  console.error(e);
  process.exit(1);
});
