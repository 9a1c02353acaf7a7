// redlock: several clients compete for a lock, which only one may hold until it expires.
const assert = require('node:assert');
const { default: Redlock, ExecutionError } = require('redlock');
const { connectEach, pause, Rounds, run } = require('./application.cjs');

const duration = 8000;
const untilServed = { retryCount: 400, retryDelay: 20, retryJitter: 10 }; // lasts as long as a lock

// take waits for the lock. redlock's own retries keep the nodes already acquired, so three clients
// with one node each would block each other until their locks expire.
const take = async (client, tries = 3000) => {
  for (;;) {
    try {
      return await client.acquire(['number'], duration, { retryCount: 0 });
    } catch (e) {
      if (--tries === 0) throw e;
      await pause(5 + 30 * Math.random());
    }
  }
};

run(async () => {
  let held; // the last lock that was acquired, until its release begins
  let expired = 0;
  let unsure = 0;
  // With standalone nodes, a majority must grant the lock. A cluster counts as one instance.
  const clients = [1, 2, 3, 4].map(() => new Redlock(connectEach(), { retryCount: 2, retryDelay: 10 }));
  const change = new Rounds(clients.length, async (n, i) => {
    let lock = await take(clients[i]);
    // On a busy machine, a failover can outlast a lock.
    const hasExpired = (l) => l.expiration <= Date.now();
    if (hasExpired(lock)) { expired++; return; }
    assert.ok(!held || hasExpired(held), 'wrong: two clients hold the lock');
    held = lock;
    if (n % 10 === 0) {
      try {
        lock = await clients[i].extend(lock, duration, untilServed);
      } catch (e) {
        assert.ok(hasExpired(lock), e);
        expired++;
        return;
      }
      held = lock;
    }
    await pause(0);
    if (held === lock) held = undefined;
    // If the reply was lost with the connection, the retry finds the lock already released.
    await lock.release().catch((e) => { assert.ok(e instanceof ExecutionError, e); unsure++; });
  });
  return {
    rounds: [change],
    undisturbed: () => assert.deepStrictEqual([unsure, expired], [0, 0]),
    finish: async () => {
      await (await take(clients[0])).release();
      console.error(`${change.count} locks, ${expired} expired, ${unsure} unsure releases`);
    },
  };
});
