// Shared code for the JavaScript applications. Each is started as
//
//     node NAME.cjs single|cluster|sentinel PORT...
//
// It runs ROUNDS rounds, prints "working", continues with pauses of PAUSE_MS until its standard input
// is closed, and prints "ok" if all checks pass.
const Redis = require('ioredis');

const [mode, ...ports] = process.argv.slice(2);
exports.mode = mode;
const firstRounds = Number(process.env.ROUNDS ?? 100);
const pauseMs = Number(process.env.PAUSE_MS ?? 30);
const quiet = () => {}; // clients emit an error for each lost connection, then reconnect

const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const name = 'mymaster'; // the Sentinel master name
const retryStrategy = () => 50;
// In a cluster, ioredis tries a command every 100 ms, by default 16 times. A failover takes longer.
const maxRedirections = 600;

// connect returns an ioredis client in standalone, cluster or Sentinel mode.
exports.connect = (options = {}, node = nodes[0]) => {
  const clients = {
    single: () => new Redis({ ...node, retryStrategy, ...options }),
    cluster: () => new Redis.Cluster(nodes, { redisOptions: options, clusterRetryStrategy: retryStrategy, maxRedirections }),
    sentinel: () => new Redis({ sentinels: nodes, name, retryStrategy, sentinelRetryStrategy: retryStrategy, ...options }),
  };
  return clients[mode]().on('error', quiet);
};

// connectNodeRedis returns a node-redis client in standalone or cluster mode.
exports.connectNodeRedis = async () => {
  const { createClient, createCluster } = require('redis'); // slow to load, and few scripts need it
  const urls = ports.map((port) => ({ url: `redis://127.0.0.1:${port}` }));
  const db = mode === 'cluster'
    ? createCluster({ rootNodes: urls, topologyRefreshOnReconnectionAttemptStrategy: 200 })
    : createClient(urls[0]);
  db.on('error', quiet);
  await db.connect();
  return db;
};

// connectEach returns one client per standalone node, or a single client in the other modes.
exports.connectEach = () => (mode === 'single' ? nodes.map((node) => exports.connect({}, node)) : [exports.connect()]);

let ended = false;
process.stdin.on('end', () => { ended = true; });

// pause sleeps for ms milliseconds.
exports.pause = (ms) => new Promise((resolve) => { setTimeout(resolve, ms); });

// retry repeats work after the client has given up, as applications do.
exports.retry = async (work, tries = 1000) => {
  for (;;) {
    try {
      return await work();
    } catch (e) {
      if (--tries === 0) throw e;
      await exports.pause(50);
    }
  }
};

// Rounds calls work with 0, 1, 2 and so on, with up to `lanes` calls in progress at a time.
exports.Rounds = class {
  constructor(lanes, work) {
    this.lanes = lanes;
    this.work = work;
    this.count = 0;
  }

  async while(more) {
    const lane = async (_, i) => { while (await more()) await this.work(this.count++, i); };
    await Promise.all(Array.from({ length: this.lanes }, lane));
  }

  first() { return this.while(() => this.count < firstRounds); }

  // untilEnded throttles the rounds to leave CPU for other processes.
  untilEnded() { return this.while(() => exports.pause(pauseMs).then(() => !ended)); }
};

// run executes the rounds, with an extra check after the first ones, which run without faults.
exports.run = async (main) => {
  try {
    const { rounds, undisturbed, finish } = await main();
    await Promise.all(rounds.map((r) => r.first()));
    undisturbed();
    console.log('working');
    process.stdin.resume();
    await Promise.all(rounds.map((r) => r.untilEnded()));
    await finish();
    console.log('ok');
    process.exit(0);
  } catch (e) {
    console.error(e);
    process.exit(1);
  }
};
