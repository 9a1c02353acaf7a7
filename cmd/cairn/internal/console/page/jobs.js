// Jobs that change the cluster. Each job shows its plan first, and runs only after confirmation.

import { api } from './api.js';
import { ask, el, show, submit, waitFor } from './dom.js';
import { count, many } from './format.js';
import { inLocalTime, localISO, utcOffset } from './time.js';

const states = { running: 'Running', done: 'Done', failed: 'Failed', stopped: 'Stopped' };
const verbs = { delete: 'Delete keys', export: 'Download', import: 'Import', restore: 'Restore' };
const started = new Map(); // the requests of the jobs that this page has started, by ID
const dismissed = new Set();

// propose plans a job, shows the plan, and starts the job if the user confirms.
async function propose(request, waitText = 'Querying the nodes. Nothing changes yet.') {
  const planned = api('plan', { ...request, utcOffset: utcOffset(Date.now()) }).catch((error) => (error.option ? { refusal: error } : Promise.reject(error)));
  const job = await waitFor(waitText, 'Planning failed', planned);
  if (!job) return;
  if (job.refusal) return offerLoss(request, job.refusal.option, job.refusal.message);
  const plan = el('pre', null, inLocalTime(job.plan));
  if (job.idle) {
    await ask(job.title, [el('p', null, 'There is nothing to do.'), plan], [{ text: 'Close', main: true }]);
    return;
  }
  await submit(job.title, [plan, job.warning && el('p', { class: 'caution' }, job.warning)], { text: verbs[job.kind] ?? 'Start', danger: !!job.warning }, async () => {
    await api('start', { id: job.id });
    started.set(job.id, request);
    if (job.file) el('a', { href: 'api/download/' + job.id, download: job.file }).click();
  });
}

// offerLoss plans a rejected request again if the user accepts its loss.
async function offerLoss(request, option, cause) {
  const accepted = await ask('The result would be incomplete', el('p', { class: 'caution' }, cause), [{ text: 'Cancel' }, { text: 'Accept the loss', value: true, main: true, danger: true }]);
  if (accepted) await propose({ ...request, accept: [...request.accept ?? [], option] });
}

const measures = { keys: 'number of keys', bytes: 'bytes of keys and values', load: 'load, measured for 10 seconds', slots: 'number of slots' };

export async function planRebalance() {
  const by = el('select', null, Object.entries(measures).map(([value, text]) => el('option', { value }, text)));
  const go = await ask('Rebalance shards', [el('p', { class: 'soft' }, 'Slots and their keys migrate to less loaded shards while the cluster stays online.'), el('label', null, 'Balance by', by)],
    [{ text: 'Cancel' }, { text: 'Show the plan', value: true, main: true }]);
  if (go) await propose({ kind: 'rebalance', by: by.value }, by.value === 'load' ? 'Measuring the load for 10 seconds. Nothing changes yet.' : undefined);
}

export async function planBackup() {
  const name = el('input', { value: 'by-hand-' + localISO(Date.now()).slice(0, 16).replace(/[T:]/g, '-'), spellcheck: 'false' });
  const go = await ask('Back up', [el('p', { class: 'soft' }, 'Creates a backup of the current state that can be restored by name.'), el('label', null, 'Name', name)],
    [{ text: 'Cancel' }, { text: 'Continue', value: true, main: true }]);
  if (go) await propose({ kind: 'backup', name: name.value });
}

export async function planExport(pattern, db) {
  const format = el('select', null, el('option', { value: 'jsonl' }, 'JSON Lines'), el('option', { value: 'csv' }, 'CSV, for spreadsheets'));
  const go = await ask('Export keys', [el('p', { class: 'soft' }, 'Downloads all matching keys with their values and TTLs. "cairn load" reads the file back.'), el('label', null, 'Format', format)],
    [{ text: 'Cancel' }, { text: 'Continue', value: true, main: true }]);
  if (go) await propose({ kind: 'export', pattern, db, format: format.value });
}

export const planDelete = (pattern, db) => propose({ kind: 'delete', pattern, db }, 'Counting the matching keys. Nothing changes yet.');
export const planImport = (request) => propose({ kind: 'import', import: request }, 'Checking the options. Nothing changes yet.');
export const planRestore = (request) => propose({ kind: 'restore', ...request }, 'Reading the key from the backup. Nothing changes yet.');
export const planScrub = () => propose({ kind: 'scrub' });
export const planDrain = (node) => propose({ kind: 'drain', by: 'keys', node });
export const planFailover = (node) => propose({ kind: 'failover', node });

// jobList returns a function that shows the latest job of the given kinds for each cluster state.
// It calls ended after a job of the watched kinds has ended.
export function jobList(into, kinds, ended, watched = kinds) {
  let known; // the IDs of the ended jobs in the previous state
  return (state) => {
    const jobs = state.jobs.filter((job) => kinds.includes(job.kind));
    const shown = jobs.filter((job, i) => job.state === 'running' || (i === 0 && !dismissed.has(job.id)));
    show(into, shown.map(jobCard));
    into.hidden = shown.length === 0;
    const ids = new Set(state.jobs.filter((job) => watched.includes(job.kind) && job.state !== 'running').map((job) => job.id));
    if (known && !ids.isSubsetOf(known)) ended?.();
    known = ids;
  };
}

function jobCard(job) {
  return el('div', { class: 'card job' },
    el('div', { class: 'row' }, el('span', { class: 'dot ' + ({ running: 'warn', failed: 'bad', stopped: 'off' }[job.state] ?? (job.incomplete ? 'warn' : '')) }),
      el('strong', null, job.title), el('span', { class: 'soft' }, states[job.state], job.state === 'done' && job.incomplete && ', with accepted losses'),
      job.state === 'running'
        ? el('button', { class: 'tiny push', onclick: () => api('stop', { id: job.id }) }, 'Stop')
        : el('button', { class: 'tiny push', onclick: (event) => { dismissed.add(job.id); event.currentTarget.closest('.job').hidden = true; } }, 'Dismiss')),
    job.total > 0 && job.state !== 'done' && el('progress', { value: job.done, max: job.total, 'aria-label': 'Progress' }),
    job.kind === 'import' && job.state === 'running' && el('p', { class: 'soft small' }, count(job.done), job.total ? ` of ${count(job.total)} records sent` : ' records checked'),
    job.skipped > 0 && el('p', { class: 'pending' }, `${many(job.skipped, 'record was', 'records were')} left out.`),
    job.lines.length > 0 && el('pre', null, inLocalTime(job.lines.join('\n'))),
    job.option && started.has(job.id) && el('p', null, el('button', { onclick: () => offerLoss(started.get(job.id), job.option, job.lines.at(-1)) }, 'Repeat, accepting the loss …')));
}
