// socket.io: two server processes are connected through its Redis adapters, and each has one
// client. The first process starts the second with the argument "server".
const assert = require('node:assert');
const { fork } = require('node:child_process');
const { createAdapter, createShardedAdapter } = require('@socket.io/redis-adapter');
const { Server } = require('socket.io');
const { io: connectClient } = require('socket.io-client');
const { connect, connectNodeRedis, mode, pause, Rounds, run } = require('./application.cjs');

// The sharded adapter does not await its publishes. Messages that a node rejects during a failover
// are lost, which pub/sub permits.
process.on('unhandledRejection', () => {});

const adapters = {
  plain: async () => createAdapter(connect(), connect()),
  // The adapter cannot count the servers through node-redis's Sentinel client.
  sharded: async () => (mode === 'sentinel'
    ? createShardedAdapter(connect(), connect())
    : createShardedAdapter(await connectNodeRedis(), await connectNodeRedis())),
};

// serve starts a server for each adapter and returns their ports.
async function serve() {
  const ports = {};
  for (const [name, adapter] of Object.entries(adapters)) {
    const server = new Server(0, { adapter: await adapter() });
    server.on('connection', (socket) => {
      socket.on('join', (room, joined) => { socket.join(room); joined(); });
      socket.on('broadcast', (room, text) => server.to(room).emit('message', text));
      socket.on('count', async (room, answer) => answer((await server.in(room).fetchSockets()).length));
      socket.on('ask', async (answer) => answer(await server.timeout(2000).emitWithAck('who')));
    });
    ports[name] = server.httpServer.address().port;
  }
  return ports;
}

// attempt retries work that may be lost during a failover, and returns the number of retries.
async function attempt(work) {
  for (let i = 0; i < 1000; i++) {
    if (await work().catch(() => undefined) !== undefined) return i;
    await pause(20);
  }
  throw new Error(`never done: ${work}`);
}

async function chat(name, here, there) {
  const clients = await Promise.all([here, there].map(async (port, i) => {
    const c = connectClient(`http://127.0.0.1:${port}`, { transports: ['websocket'] });
    c.on('who', (answer) => answer(i));
    await c.emitWithAck('join', 'room');
    return c;
  }));
  const ask = (event, ...words) => clients[0].timeout(2000).emitWithAck(event, ...words);
  const bothJoined = () => attempt(async () => (await ask('count', 'room') === 2 || undefined));
  await bothJoined();
  let repeated = 0;
  let timeoutMs = 20_000;
  const messages = new Rounds(1, async (n) => {
    const [from, to] = n % 2 === 0 ? clients : clients.toReversed();
    const received = new Promise((resolve) => {
      to.on('message', function listen(got) {
        if (got !== n) return;
        to.off('message', listen);
        resolve(true);
      });
    });
    repeated += await attempt(() => {
      from.emit('broadcast', 'room', n);
      return Promise.race([received, pause(timeoutMs)]);
    });
  });
  return {
    messages,
    undisturbed: () => {
      assert.strictEqual(repeated, 0);
      timeoutMs = 500;
    },
    finish: async () => {
      await bothJoined();
      await attempt(async () => ((await ask('ask')).sort().join() === '0,1' || undefined));
      console.error(`${name}: ${messages.count} messages, ${repeated} repeated`);
    },
  };
}

if (process.argv.at(-1) === 'server') {
  serve().then((ports) => process.send(ports));
  process.on('disconnect', () => process.exit());
} else {
  run(async () => {
    const second = fork(__filename, [...process.argv.slice(2), 'server']);
    const [here, there] = await Promise.all([serve(), new Promise((resolve) => { second.once('message', resolve); })]);
    const chats = await Promise.all(Object.keys(adapters).map((name) => chat(name, here[name], there[name])));
    return {
      rounds: chats.map((c) => c.messages),
      undisturbed: () => chats.forEach((c) => c.undisturbed()),
      finish: () => Promise.all(chats.map((c) => c.finish())),
    };
  });
}
