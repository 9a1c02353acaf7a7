// Usage: node search.cjs STANDALONE_PORT CLUSTER_PORT
//        node search.cjs proxy PORT
//
// Searches with redis-om, with the vector stores of LangChain, and with the checkpointer and the
// store of LangGraph. With a proxy, it repeats the LangGraph part until standard input is closed.
const assert = require('node:assert/strict');
const { Repository, Schema } = require('redis-om');
const { RedisVectorStore, FluentRedisVectorStore, Num, Tag } = require('@langchain/redis');
const { RedisSaver } = require('@langchain/langgraph-checkpoint-redis');
const { RedisStore } = require('@langchain/langgraph-checkpoint-redis/store');
const { emptyCheckpoint } = require('@langchain/langgraph-checkpoint');

// These libraries depend on an earlier release of node-redis.
const redis = require(require.resolve('redis', { paths: [require.resolve('@langchain/redis')] }));

const same = assert.deepEqual;

// LangGraph only logs the errors of FT.CREATE.
console.error = (...message) => { throw new Error(message.join(' ')); };

// A text's embedding counts its words by topic.
const topics = [/cat|kitten|dog/g, /car|bus|train/g, /soup|bread|tea/g];
const embed = (text) => topics.map((topic) => 0.01 + (text.match(topic)?.length ?? 0));
const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (texts) => texts.map(embed) };

async function objects(db, dataStructure) {
  const albums = new Repository(new Schema(`album${dataStructure}`, {
    title: { type: 'text', sortable: true }, artist: { type: 'string' }, year: { type: 'number', sortable: true },
    genres: { type: 'string[]' }, live: { type: 'boolean' }, released: { type: 'date' }, studio: { type: 'point' },
  }, { dataStructure }), db);
  await albums.createIndex();
  await albums.createIndex();
  for (const [id, title, artist, year, genres, live, longitude] of [
    ['a', 'Kind of Blue', 'Miles Davis', 1959, ['jazz', 'modal'], false, -73.98],
    ['b', 'Blue Trains', 'John Coltrane', 1958, ['jazz', 'hard-bop'], false, -74.05],
    ['c', 'Live at Leeds', 'The Who', 1970, ['rock'], true, -1.55],
  ]) {
    await albums.save(id, { title, artist, year, genres, live, released: new Date(Date.UTC(year + 20)), studio: { longitude, latitude: 40.75 } });
  }
  const years = async (search) => (await search.sortAscending('year').return.all({ pageSize: 2 })).map((album) => album.year);
  const where = (field) => albums.search().where(field);
  same(await years(albums.search()), [1958, 1959, 1970]);
  same(await years(where('artist').equals('Miles Davis')), [1959]);
  same(await years(where('title').matches('train')), [1958]);
  same(await years(where('title').matchesExactly('blue trains')), [1958]);
  same(await years(where('title').matches('leads', { fuzzyMatching: true })), [1970]);
  same(await years(where('genres').containsOneOf('hard-bop', 'rock')), [1958, 1970]);
  same(await years(where('year').between(1959, 1970).and('live').is.not.true()), [1959]);
  same(await years(where('year').lt(1959).or('live').is.true()), [1958, 1970]);
  same(await years(where('released').after(new Date(Date.UTC(1979)))), [1970]);
  same(await years(where('studio').inRadius((circle) => circle.origin(-74, 40.75).radius(3).km)), [1959]);
  same(await where('genres').contains('jazz').return.count(), 2);
  same(await albums.search().return.maxId('year'), 'c');
  await albums.remove('c');
  same((await albums.search().sortDescending('title').return.first()).title, 'Kind of Blue');
  await albums.dropIndex();
}

const documents = [
  { pageContent: 'a cat and a kitten', metadata: { kind: 'pet', year: 2020 } },
  { pageContent: 'a dog in a car', metadata: { kind: 'pet', year: 2024 } },
  { pageContent: 'the bus to the train', metadata: { kind: 'travel', year: 2024 } },
  { pageContent: 'soup and bread', metadata: { kind: 'food', year: 2021 } },
];
const texts = (...numbers) => numbers.map((n) => documents[n].pageContent);
const contents = (results) => results.map((r) => (r[0] ?? r).pageContent);

// Each call of the store writes in one transaction, so in a cluster it can add only one document.
async function fill(store) {
  for (const document of documents) await store.addDocuments([document]);
  return store;
}

async function vectorStores(redisClient) {
  // This store names new keys after num_docs, so a stale count would overwrite a document.
  const store = await fill(new RedisVectorStore(embeddings, {
    redisClient, indexName: 'langchain', customSchema: { kind: { type: 'TAG' }, year: { type: 'NUMERIC', SORTABLE: true } },
  }));
  const [[nearest, distance], ...others] = await store.similaritySearchWithScore('a cat and a cat', 10);
  same(nearest.metadata, documents[0].metadata);
  assert.ok(Math.abs(distance) < 1e-5, `distance ${distance}`);
  same(others.length, 3);
  same(contents(await store.similaritySearch('cat', 2, '*travel*')), texts(2));
  same(contents(await store.similaritySearchVectorWithScoreAndMetadata(embed('cat'), 2, { kind: 'pet', year: { min: 2022 } })), texts(1));
  await store.delete({ deleteAll: true });
  same(await store.checkIndexExists(), false);
  for (const n of documents.keys()) same(await redisClient.exists(`doc:langchain:${n}`), 0);

  const fluent = await fill(new FluentRedisVectorStore(embeddings, {
    redisClient, indexName: 'fluent', customSchema: [{ name: 'kind', type: 'tag' }, { name: 'year', type: 'numeric' }],
  }));
  same(contents(await fluent.similaritySearch('cat', 2)), texts(0, 1));
  same(contents(await fluent.similaritySearch('bus', 3, Num('year').gt(2020).and(Tag('kind').ne('food')))), texts(2, 1));
}

async function checkpoints(saver, clustered) {
  const thread = { configurable: { thread_id: 'thread-1', checkpoint_ns: '' } };
  let config = thread;
  for (const step of [0, 1, 2]) {
    const checkpoint = { ...emptyCheckpoint(), channel_values: { count: step }, channel_versions: { count: step + 1 } };
    config = await saver.put(config, checkpoint, { source: step ? 'loop' : 'input', step, parents: {} }, { count: step + 1 });
  }
  const counts = async (filter) => {
    const found = [];
    for await (const tuple of saver.list(thread, { filter })) found.push(tuple.checkpoint.channel_values.count);
    // Checkpoints that are created in the same millisecond have no defined order.
    return found.sort();
  };
  same(await counts({}), [0, 1, 2]);
  same(await counts({ source: 'loop' }), [1, 2]);
  same(await counts({ step: 0 }), [0]);
  same((await saver.getTuple(config)).metadata.step, 2);
  if (!clustered) { // these call KEYS, which the library's cluster client lacks
    await saver.putWrites(config, [['count', 3]], 'task');
    same((await saver.getTuple(thread)).pendingWrites, [['task', 'count', 3]]);
    await saver.deleteThread('thread-1');
    same(await counts({}), []);
  }
  await saver.end();
}

async function memories(store) {
  await store.put(['users', 'ada'], 'pet-1', { text: 'has a dog' });
  await store.put(['users', 'ada'], 'pet-1', { text: 'has a cat' });
  await store.put(['users', 'ada'], 'lunch', { text: 'likes soup' });
  await store.put(['teams', 'ops'], 'mascot', { text: 'a kitten' });
  same((await store.get(['users', 'ada'], 'pet-1')).value, { text: 'has a cat' });
  same((await store.search(['users'], { query: 'kitten' })).map((item) => item.key), ['pet-1', 'lunch']);
  same((await store.search(['teams'])).map((item) => item.key), ['mascot']);
  same((await store.listNamespaces()).sort(), [['teams', 'ops'], ['users', 'ada']]);
  await store.delete(['users', 'ada'], 'lunch');
  same(await store.get(['users', 'ada'], 'lunch'), null);
  await store.close();
}

async function langGraph(url, clustered) {
  await checkpoints(await (clustered ? RedisSaver.fromCluster([{ url }]) : RedisSaver.fromUrl(url)), clustered);
  const options = { index: { dims: topics.length, embed: embeddings } };
  await memories(await (clustered ? RedisStore.fromCluster([{ url }], options) : RedisStore.fromConnString(url, options)));
}

async function direct(standalonePort, clusterPort) {
  for (const port of [standalonePort, clusterPort]) {
    const clustered = port === clusterPort;
    const url = `redis://127.0.0.1:${port}`;
    const db = clustered ? redis.createCluster({ rootNodes: [{ url }] }) : redis.createClient({ url });
    await db.connect();
    for (const dataStructure of ['JSON', 'HASH']) await objects(db, dataStructure);
    await vectorStores(db);
    await db.quit();
    await langGraph(url, clustered);
  }
}

async function throughProxy(port) {
  const url = `redis://127.0.0.1:${port}`;
  const db = await redis.createClient({ url }).connect();
  process.stdin.resume();
  while (!process.stdin.readableEnded) {
    await langGraph(url, false);
    await db.incr('rounds:langgraph');
  }
  await db.quit();
}

async function main(args) {
  await (args[0] === 'proxy' ? throughProxy(args[1]) : direct(...args));
  console.log('ok');
}
main(process.argv.slice(2)).catch((e) => { console.warn(e); process.exit(1); });
