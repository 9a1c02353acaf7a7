// Usage: node documents.cjs STANDALONE_PORT CLUSTER_PORT
//
// Uses the JSON, probabilistic and time series commands of node-redis in RESP2 and RESP3, and saves
// and fetches entities with redis-om.
const assert = require('node:assert/strict');
const { createClient, createCluster } = require('redis');
const { Repository, Schema, EntityId } = require('redis-om');

const [standalonePort, clusterPort] = process.argv.slice(2);

// RESP3 maps have no prototype.
const same = (got, want) => assert.deepEqual(JSON.parse(JSON.stringify(got)), want);

async function connect(library, port, options) {
  const url = `redis://127.0.0.1:${port}`;
  const db = port === clusterPort
    ? library.createCluster({ rootNodes: [{ url }], ...options })
    : library.createClient({ url, ...options });
  db.on('error', (e) => { throw e; });
  await db.connect();
  return db;
}

async function json(db, key) {
  const k = key('json');
  same(await db.json.set(k, '$', { name: 'Ada', tags: ['a'], n: 1, on: true }), 'OK');
  same(await db.json.set(k, '$', {}, { condition: 'NX' }), null);
  same(await db.json.arrAppend(k, '$.tags', 'b', { c: null }), [3]);
  same(await db.json.arrIndex(k, '$.tags', 'b'), [1]);
  same(await db.json.arrPop(k, { path: '$.tags' }), [{ c: null }]);
  same(await db.json.numIncrBy(k, '$.n', 1.5), [2.5]);
  same(await db.json.strAppend(k, ' L.', { path: '$.name' }), [6]);
  same(await db.json.toggle(k, '$.on'), [0]);
  same(await db.json.merge(k, '$', { on: null, x: { y: 1 } }), 'OK');
  same(await db.json.objKeys(k), ['name', 'tags', 'n', 'x']);
  same(await db.json.type(k, { path: '$.n' }), ['number']);
  same(await db.json.del(k, { path: '$.x' }), 1);
  same(await db.json.get(k), { name: 'Ada L.', tags: ['a', 'b'], n: 2.5 });
  same(await db.json.mGet([k, `{${k}}absent`], '$.n'), [[2.5], null]);
}

async function probabilistic(db, key) {
  const [bf, cf, cms, top, td] = ['bf', 'cf', 'cms', 'top', 'td'].map(key);
  same(await db.bf.reserve(bf, 0.001, 1000), 'OK');
  same(await db.bf.mAdd(bf, ['a', 'b', 'a']), [true, true, false]);
  same(await db.bf.exists(bf, 'c'), false);
  same((await db.bf.info(bf))['Number of items inserted'], 2);
  same(await db.cf.add(cf, 'a'), true);
  same(await db.cf.insertNX(cf, ['a', 'b']).then((r) => r.map(Number)), [0, 1]);
  same(await db.cf.del(cf, 'a'), true);
  same(await db.cms.initByDim(cms, 100, 4), 'OK');
  same(await db.cms.incrBy(cms, { item: 'a', incrementBy: 3 }), [3]);
  same(await db.cms.info(cms), { width: 100, depth: 4, count: 3 });
  same(await db.topK.reserve(top, 2), 'OK');
  same(await db.topK.add(top, ['a', 'a', 'b']), [null, null, null]);
  same(await db.topK.query(top, ['a', 'c']), [true, false]);
  same(await db.topK.listWithCount(top), [{ item: 'a', count: 2 }, { item: 'b', count: 1 }]);
  same(await db.tDigest.create(td), 'OK');
  same(await db.tDigest.add(td, [1, 2, 3]), 'OK');
  same(await db.tDigest.quantile(td, [0, 1]), [1, 3]);
}

async function series(db, key) {
  const k = key('ts');
  const sums = `{${k}}sums`;
  same(await db.ts.create(k, { LABELS: { room: '7' } }), 'OK');
  same(await db.ts.create(sums), 'OK');
  same(await db.ts.createRule(k, sums, 'SUM', 10), 'OK');
  same(await db.ts.add(k, 1, 1.5), 1);
  same(await db.ts.mAdd([{ key: k, timestamp: 2, value: 2 }, { key: k, timestamp: 11, value: 4 }]), [2, 11]);
  same(await db.ts.get(k), { timestamp: 11, value: 4 });
  same(await db.ts.range(sums, '-', '+'), [{ timestamp: 0, value: 3.5 }]);
  same(await db.ts.revRange(k, '-', '+', { AGGREGATION: { type: 'MAX', timeBucket: 10 } }),
    [{ timestamp: 10, value: 4 }, { timestamp: 0, value: 2 }]);
  same((await db.ts.info(k)).totalSamples, 3);
}

// redis-om depends on a different release of node-redis.
async function objects(port) {
  const db = await connect(require(require.resolve('redis', { paths: [require.resolve('redis-om')] })), port);
  for (const dataStructure of ['JSON', 'HASH']) {
    const albums = new Repository(new Schema(`album${dataStructure}`, {
      title: { type: 'text' }, year: { type: 'number' }, genres: { type: 'string[]' }, released: { type: 'date' },
    }, { dataStructure }), db);
    const album = { title: 'Kind of Blue', year: 1959, genres: ['jazz', 'modal'], released: new Date(1e12) };
    const id = (await albums.save(album))[EntityId];
    same(await albums.fetch(id), { ...album, released: album.released.toJSON() });
    await albums.remove(id);
    same((await albums.fetch(id)).title ?? null, null);
  }
  await db.quit();
}

async function main() {
  for (const port of [standalonePort, clusterPort]) {
    for (const RESP of [2, 3]) {
      const db = await connect({ createClient, createCluster }, port, { RESP });
      for (const use of [json, probabilistic, series]) await use(db, (name) => `node${RESP}:${name}`);
      await db.close();
    }
    await objects(port);
  }
  console.log('ok');
}
main().catch((e) => { console.error(e); process.exit(1); });
