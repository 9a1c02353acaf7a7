// Usage: node proxy.cjs PORT PROTOCOL NAME HASH_TAG...
//
// Runs the workload of proxy_goredis_test.go with ioredis's standalone client, until standard input
// is closed.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const Redis = require('ioredis');

const [port, protocol, name, ...tags] = process.argv.slice(2);
const same = assert.deepEqual;
const keys = (kind) => tags.map((tag) => `${tag}${name}:${kind}`);
const fail = (e) => { console.error(e); process.exit(1); };

// A closed connection is a failure, so the client never sends a command again.
const connect = () => new Redis({ host: '127.0.0.1', port: Number(port), protocol: Number(protocol) })
  .on('error', fail)
  .on('close', () => fail('a connection was closed'));
const [db, other, subscriber] = [connect(), connect(), connect()];
db.defineCommand('pushNext', { numberOfKeys: 2, lua: `return redis.call('RPUSH', KEYS[1], redis.call('INCR', KEYS[2])) -- ${name}` });

async function pipeline(n) {
  const counts = [3, 2, 1, 0].map((i) => 4 * n - i);
  const replies = await db.pipeline(counts.flatMap(() => keys('counter').map((key) => ['incr', key]))).exec();
  same(replies, counts.flatMap((count) => tags.map(() => [null, count])));
}

async function crossSlot(n) {
  const names = keys('string');
  same(await db.mset(names.flatMap((key) => [key, key + n])), 'OK');
  same(await db.mget(names), names.map((key) => key + n));
  const pages = await db.scanStream({ match: `*${name}:string`, count: 30 }).toArray();
  same(new Set(pages.flat()), new Set(names));
  same(await db.del(names), names.length);
}

async function transactions(n) {
  const increment = async (key, conflict) => {
    await db.watch(key);
    if (conflict) await other.set(key, n);
    return db.multi().incr(key).incr(`${key}:copy`).exec();
  };
  for (const key of keys('watched')) {
    // A watch is lost when its slot changes owner, which aborts the transaction.
    let replies = null;
    for (let tries = 0; replies === null && tries < 5; tries++) replies = await increment(key, false);
    same(replies, [[null, n], [null, n]]);
  }
  same(await increment(keys('watched')[n % tags.length], true), null);
}

async function scriptsAndPops(n) {
  for (const key of keys('list')) {
    same(await db.pushNext(key, `${key}:next`), 1);
    same(await db.blpop(key, 60), [key, String(n)]);
  }
}

async function main() {
  const [blocked] = keys('blocked');
  const popped = connect().blpop(blocked, 0);
  await subscriber.subscribe(name);
  process.stdin.resume();
  let n = 0;
  while (!process.stdin.readableEnded) {
    n++;
    for (const step of [pipeline, crossSlot, transactions, scriptsAndPops]) await step(n);
    same(await Promise.all([once(subscriber, 'message'), db.publish(name, n)]), [[name, String(n)], 1]);
    same(await db.incr(`rounds:${name}`), n);
  }
  same(await popped, [blocked, 'released']);
  console.error(`${n} rounds`);
  console.log('ok');
  process.exit(0);
}
main().catch(fail);
