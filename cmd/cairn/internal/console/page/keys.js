// The key browser. It scans incrementally, and stops once it has found a page of keys.

import { api, docs } from './api.js';
import { createKey } from './create.js';
import { el, plain, show } from './dom.js';
import { bytes, count, many, seconds } from './format.js';
import { jobList, planDelete, planExport } from './jobs.js';
import { Tree } from './tree.js';
import { typeLabel, types } from './types.js';
import { closeValue, openValue } from './value.js';

const pageSize = 60; // keys per page

let parts;
let search = { keys: [], scanned: 0, next: null, run: 0, busy: false };
let chosen = null;
let total = null;
let tree;
let showJobs;

export function open(section) {
  if (parts) return;
  parts = { tree: el('div', { class: 'card' }), jobs: el('div', { class: 'column', hidden: true }), found: el('div', { class: 'card' }), value: el('div', { class: 'card value' }) };
  parts.form = el('form', { class: 'card find' },
    el('label', { class: 'grow' }, 'Key name', el('input', { name: 'pattern', class: 'mono', placeholder: 'Any part of a name, or user:*', ...plain })),
    el('label', null, 'Type', el('select', { name: 'type' }, el('option', { value: '' }, 'any'), [...types.keys()].map((t) => el('option', { value: t }, typeLabel(t))))),
    el('label', null, 'Database', el('input', { name: 'db', type: 'number', min: 0, max: 127, value: 0 })),
    el('button', { class: 'main' }, 'Search'), parts.largest = el('button', { type: 'button', hidden: true, onclick: largest }, 'Largest keys'),
    el('button', { type: 'button', onclick: create }, 'New key'));
  parts.form.onsubmit = (event) => { event.preventDefault(); begin(); };
  tree = new Tree(parts.tree, (pattern) => {
    parts.form.elements.pattern.value = pattern;
    parts.form.elements.type.value = '';
    parts.form.elements.db.value = tree.db;
    begin();
  });
  showJobs = jobList(parts.jobs, ['delete', 'export'], () => {
    closeValue(parts.value);
    tree.load(tree.db);
    begin();
  }, ['delete', 'import']);
  section.replaceChildren(parts.tree, parts.form, parts.jobs, el('div', { class: 'browse' }, parts.found, parts.value));
  closeValue(parts.value);
  docs().then((all) => { parts.largest.hidden = !all.some((d) => d.name === 'MEMORY BIGKEYS'); }).catch(() => {}); // the command line view reports the error
  tree.load(0);
  begin();
}

export function update(section, state) {
  showJobs(state);
  total = state.report?.keys ?? null;
}

function begin() {
  const { pattern, type, db } = parts.form.elements;
  search = { run: search.run + 1, pattern: pattern.value, type: type.value, db: Number(db.value), keys: [], scanned: 0, next: null, busy: false, failure: '' };
  if (search.db !== tree.db) tree.load(search.db);
  more();
}

// create lists a new key first, even if it does not match the search, and opens it.
async function create() {
  if (Number(parts.form.elements.db.value) !== search.db) begin();
  const key = await createKey(search.db);
  if (!key) return;
  search.keys = [key, ...search.keys.filter((other) => other.key !== key.key)];
  tree.load(search.db);
  await choose(key);
}

// largest shows the largest keys of all primaries.
async function largest() {
  search = { run: search.run + 1, db: Number(parts.form.elements.db.value), keys: [], scanned: 0, next: null, busy: true, failure: '' };
  const now = search;
  draw();
  try {
    now.keys = (await api('largest', { db: now.db })).keys;
  } catch (error) {
    now.failure = error.message;
  }
  now.busy = false;
  if (now === search) draw();
}

async function more() {
  const now = search;
  const goal = now.keys.length + pageSize;
  now.busy = true;
  now.failure = '';
  draw();
  try {
    do {
      const part = await api('keys', { pattern: now.pattern, type: now.type, db: now.db, from: now.next });
      now.keys.push(...part.keys);
      now.scanned += part.looked;
      now.next = part.next;
      if (now !== search) return;
      draw();
    } while (now.busy && now.next && now.keys.length < goal);
  } catch (error) {
    now.failure = error.message;
  }
  now.busy = false;
  if (now === search) draw();
}

function draw() {
  const { keys, scanned, next, busy, failure, pattern, type, db } = search;
  // Bulk actions select keys by pattern alone, so they are offered only if the list has no other
  // filter.
  const bulk = pattern !== undefined && !type && keys.length > 0;
  const seen = next && total ? ` Scanned about ${count(Math.min(scanned, total))} of ${count(total)}.` : '';
  show(parts.found,
    el('div', { class: 'head' }, el('h2', null, keys.length || !busy ? many(keys.length, 'key', 'keys') + (next ? ' so far' : '') : 'Scanning …'), el('span', { class: 'soft small' }, seen),
      el('span', { class: 'push' }, busy ? el('button', { class: 'tiny', onclick: () => { search.busy = false; } }, 'Stop') : next && el('button', { class: 'tiny', onclick: more }, 'Scan more'))),
    bulk && el('div', { class: 'tools' }, el('button', { class: 'tiny', onclick: () => planExport(pattern, db) }, pattern ? 'Export matches …' : 'Export all …'),
      pattern !== '' && el('button', { class: 'tiny danger', onclick: () => planDelete(pattern, db) }, 'Delete matches …')),
    failure && el('p', { class: 'error' }, failure),
    keys.length === 0 && !busy && !failure && el('p', { class: 'soft' }, next ? 'None yet.' : 'No matching keys.'),
    keys.length > 0 && el('div', { class: 'found' }, el('table', null,
      el('thead', null, el('tr', null, el('th', null, 'Key'), el('th', null, 'Type'), el('th', { class: 'n extra' }, 'Expires'), el('th', { class: 'n' }, el('button', { class: 'plain', onclick: sort, title: 'Sort by size, largest first' }, 'Size')))),
      el('tbody', null, keys.map((k) => el('tr', { 'aria-selected': String(chosen?.key === k.key) },
        el('td', { class: 'key' }, el('button', { class: 'plain', title: k.word, onclick: () => choose(k) }, k.word)),
        el('td', null, el('span', { class: 'type' }, typeLabel(k.type) || '?')), el('td', { class: 'n extra' }, k.ttl < 0 ? el('span', { class: 'soft' }, 'never') : seconds(k.ttl / 1000)), el('td', { class: 'n' }, bytes(k.size))))))));
}

function sort() {
  search.keys.sort((a, b) => b.size - a.size);
  draw();
}

async function choose(key) {
  const now = search;
  chosen = key;
  draw();
  await openValue(parts.value, key, now.db, (page) => {
    if (page) Object.assign(key, { type: page.type, ttl: page.ttl, size: page.size });
    else now.keys = now.keys.filter((other) => other !== key);
    draw();
  });
  if (parts.value.getBoundingClientRect().top > innerHeight - 120) parts.value.scrollIntoView();
}
