// The backups view: the restorable times, named backups, and restoring a key to a time.

import { api } from './api.js';
import { timeAxis, timeTicks } from './axis.js';
import { databaseField, el, show } from './dom.js';
import { bytes, many, seconds } from './format.js';
import { jobList, planBackup, planRestore } from './jobs.js';
import { isJSON } from './json.js';
import { latest, Poller } from './requests.js';
import { dateTime, inLocalTime, localISO } from './time.js';
import { formatted } from './value.js';

let parts;
let view;
let showJobs;
const poller = new Poller(30_000, load);
const startPreview = latest();

// localInput formats a time for a datetime-local field.
const localInput = (ms) => localISO(ms).slice(0, 19);
const span = (s) => ({ ...s, from: Date.parse(s.from), to: Date.parse(s.to) });

export function open(section) {
  if (!parts) build(section);
  poller.now();
}

function build(section) {
  parts = { timeline: el('div', { class: 'card' }), jobs: el('div', { class: 'column' }), named: el('div', { class: 'card' }), past: el('div', { class: 'past value' }) };
  parts.form = el('form', { class: 'find', oninput: forget, onsubmit: (event) => { event.preventDefault(); preview(); } },
    el('label', { class: 'grow' }, 'Key', el('input', { name: 'key', class: 'mono', required: true, placeholder: 'user:42', spellcheck: 'false', autocapitalize: 'none', autocomplete: 'off' })),
    databaseField(),
    el('label', null, 'From', el('select', { name: 'backup' })),
    parts.time = el('label', null, 'Local time', el('input', { name: 'time', type: 'datetime-local', step: 1 })),
    el('button', { class: 'main' }, 'Show value'));
  parts.locked = el('p', { class: 'soft' }, 'The backups are encrypted. To restore keys here, start the console with ', el('code', null, '--identity FILE'), '.');
  parts.more = el('div', { class: 'browse', hidden: true }, parts.named, el('div', { class: 'card' }, el('div', { class: 'head' }, el('h2', null, 'Restore a key')), parts.locked, parts.form, parts.past));
  showJobs = jobList(parts.jobs, ['backup', 'restore'], () => poller.now());
  section.replaceChildren(el('div', { class: 'row' }, el('h1', null, 'Backups'), parts.backUp = el('button', { class: 'push', hidden: true, onclick: planBackup }, 'Back up …')), parts.timeline, parts.jobs, parts.more);
  show(parts.timeline, el('p', { class: 'soft' }, 'Reading the backup storage …'));
}

export function update(section, state) {
  showJobs(state);
  poller.tick();
}

async function load(signal) {
  try {
    view = await api('backups', {}, signal);
    draw();
  } catch (error) {
    if (signal.aborted) return;
    view = null;
    parts.more.hidden = true;
    show(parts.timeline, el('h2', null, 'The backups cannot be read'), el('p', { class: 'error' }, error.message));
  }
}

function draw() {
  const catalog = view?.catalog;
  parts.more.hidden = parts.backUp.hidden = !catalog;
  if (!catalog) {
    show(parts.timeline, el('h2', null, 'Backups are off'), el('p', { class: 'soft' }, 'To enable point-in-time recovery, set ', el('code', null, 'backup-url'), ' on every node, and restart the nodes.'));
    return;
  }
  const { backup, time } = parts.form.elements;
  const chosen = backup.value;
  show(backup, el('option', { value: '' }, 'a point in time'), catalog.backups.filter((b) => !b.problem).map((b) => el('option', { value: b.name }, b.name)));
  backup.value = chosen;
  parts.time.hidden = backup.value !== '';
  time.required = backup.value === '';
  if (!time.value && document.activeElement !== time && catalog.times.length) time.value = localInput(Date.parse(catalog.times.at(-1).to));
  parts.form.hidden = view.locked;
  parts.locked.hidden = !view.locked;
  timeline(catalog);
  named(catalog.backups);
}

function select(name, ms) {
  parts.form.elements.backup.value = name;
  if (!name) parts.form.elements.time.value = localInput(ms);
  forget();
}

// forget removes the earlier value, and its restore buttons, once the form asks for another.
function forget() {
  startPreview();
  show(parts.past);
  draw();
}

function timeline(catalog) {
  const windows = catalog.times.map(span);
  const gaps = catalog.gaps.map(span);
  const marks = catalog.backups.map((b) => ({ ...b, at: Date.parse(b.time) }));
  const to = Math.max(Date.now(), ...windows.map((w) => w.to));
  const from = Math.min(to - 10_000, ...windows.map((w) => w.from), ...marks.map((m) => m.at));
  const left = (ms) => (ms - from) / (to - from);
  const band = (kind) => (s) => el('i', { class: kind, left: left(s.from), share: left(s.to) - left(s.from), title: `${dateTime(s.from)} to ${dateTime(s.to)}` });
  const { backup, time } = parts.form.elements;
  const cursor = backup.value ? marks.find((m) => m.name === backup.value)?.at : Date.parse(time.value);
  const pick = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    select('', from + ((event.clientX - box.left) / box.width) * (to - from));
  };
  const problems = [
    ...catalog.conflicts.map((c) => `Slots ${c.slots} have several histories since ${dateTime(c.since)}. Choose one with "cairn backup resolve".`),
    ...catalog.damage.slice(0, 5).map((d) => `${d.object} is corrupt: ${d.problem}`),
    ...(catalog.damage.length > 5 ? [`${catalog.damage.length - 5} more objects are corrupt; see "cairn backup verify".`] : []),
  ];
  show(parts.timeline,
    el('div', { class: 'head' }, el('h2', null, windows.length ? `Restorable from ${dateTime(windows[0].from)} to ${dateTime(windows.at(-1).to)}` + (gaps.length ? `, with ${many(gaps.length, 'gap', 'gaps')}` : '') : 'No point in time is restorable'),
      el('span', { class: 'soft small mono push location' }, catalog.url + (catalog.encrypted ? ', encrypted' : ''))),
    !windows.length && el('p', { class: 'soft' }, inLocalTime(catalog.why ?? '')),
    el('div', { class: 'timeline' },
      el('div', { class: 'marks' }, marks.map((m) => el('button', { class: m.problem ? 'mark bad' : 'mark', left: left(m.at), title: `${m.name}, ${dateTime(m.at)}`, 'aria-label': m.name, disabled: !!m.problem, onclick: () => select(m.name) }))),
      el('div', { class: 'track', onclick: pick }, windows.map(band('window')), gaps.map(band('gap')), cursor >= from && cursor <= to && el('i', { class: 'cursor', left: left(cursor) })),
      timeAxis(timeTicks(from, to, innerWidth < 640 ? 3 : 9))),
    el('div', { class: 'legend soft small' }, [['window', 'restorable'], ['gap', 'gap'], ['mark', 'named backup'], ['cursor', 'selected time; click to change']].map(([kind, text]) => el('span', null, el('i', { class: kind }), text))),
    gaps.length + problems.length > 0 && el('ul', { class: 'problems' },
      gaps.map((g) => el('li', null, el('strong', null, `Gap of ${seconds((g.to - g.from) / 1000)}: ${dateTime(g.from)} to ${dateTime(g.to)}`), el('div', { class: 'remedy' }, inLocalTime(g.why)))),
      problems.map((text) => el('li', { class: 'bad' }, text))));
}

function named(backups) {
  show(parts.named, el('div', { class: 'head' }, el('h2', null, 'Named backups')),
    backups.length === 0 ? el('p', { class: 'soft' }, 'None yet. A named backup marks a state, such as the one before a deployment.') : el('div', { class: 'found' }, el('table', null,
      el('thead', null, el('tr', null, el('th', null, 'Name'), el('th', null, 'Time'), el('th', { class: 'n extra' }, 'Size'))),
      el('tbody', null, backups.toReversed().map((b) => el('tr', { 'aria-selected': String(parts.form.elements.backup.value === b.name) },
        el('td', { class: 'key' }, el('button', { class: 'plain', title: b.name, disabled: !!b.problem, onclick: () => select(b.name) }, b.name),
          el('div', { class: b.problem ? 'error small note' : 'soft small note' }, b.problem ? 'Cannot be restored: ' + inLocalTime(b.problem) : [!b.exact && 'approximate', b.kept && 'kept indefinitely'].filter(Boolean).join(', '))),
        el('td', null, dateTime(b.time)), el('td', { class: 'n extra' }, bytes(b.bytes))))))));
}

function wanted() {
  const { key, db, backup, time } = parts.form.elements;
  return { key: key.value, db: Number(db.value), at: backup.value || (time.value && new Date(time.value).toISOString()) };
}

async function preview() {
  const want = wanted();
  const signal = startPreview();
  show(parts.past, el('p', { class: 'soft' }, 'Reading the key from the backup …'));
  const past = await api('past', want, signal).catch((error) => error);
  if (signal.aborted) return;
  if (past instanceof Error) show(parts.past, el('p', { class: 'error' }, past.message));
  else if (!past.exists) show(parts.past, el('p', null, `The key did not exist at ${dateTime(past.time)}.`));
  else {
    show(parts.past,
      el('div', { class: 'facts soft small' }, el('span', null, past.type), el('span', null, 'as of ' + dateTime(past.time)), past.expireAt > 0 && el('span', null, 'expiry ' + dateTime(past.expireAt)), past.truncated && el('span', null, 'only the beginning is shown')),
      el('div', { class: 'text', tabindex: 0 }, isJSON(past.text) ? formatted(past.text) : past.text),
      el('div', { class: 'row more' }, el('button', { onclick: () => planRestore({ ...want, prefix: 'restored:' }) }, 'Restore as a copy …'), el('button', { class: 'danger', onclick: () => planRestore(want) }, 'Overwrite the key …')));
  }
}
