// The pub/sub view: the live messages of one subscription, and a form to publish.

import { api, stream, Unauthorized } from './api.js';
import { el, linesField, plain, show } from './dom.js';
import { bytes, count, many } from './format.js';
import { clock } from './time.js';

const maxRows = 500;
const retryDelay = 1000;
const kinds = { pattern: 'Patterns', channel: 'Channels', shard: 'Shard channels' };

let parts;
let subscription = null; // the AbortController of the current subscription
let pending = []; // messages and notes that are not shown yet, oldest first
let received = 0;
let paused = false;
let alone = true;
let publishing = Promise.resolve(); // the last message sent, which the next one must not overtake

export function open(section) {
  if (parts) return;
  const submitting = (action) => (event) => { event.preventDefault(); action(); };
  parts = {
    toggle: el('button', { class: 'main' }), status: el('span', { class: 'pill', role: 'status' }), failure: el('p', { class: 'error', role: 'alert' }),
    total: el('h2'), hint: el('p', { class: 'soft small' }), outcome: el('p', { role: 'status' }),
    rows: el('ol', { class: 'messages', tabindex: 0, 'aria-label': 'Messages, newest first' }),
    filter: el('input', { ...plain, type: 'search', placeholder: 'Filter', 'aria-label': 'Filter', oninput: () => [...parts.rows.children].forEach(applyFilter) }),
    pause: el('button', { class: 'tiny', onclick: () => { paused = !paused; draw(); } }),
  };
  const chooseKind = () => {
    const { kind, names } = parts.subscribe.elements;
    if (names.value === '*') names.value = ''; // only a pattern has wildcards
    parts.publish.elements.kind.value = kind.value === 'shard' ? 'shard' : 'channel';
  };
  parts.subscribe = el('form', { class: 'card find', onsubmit: submitting(() => (subscription ? close() : subscribe())) },
    el('label', null, 'Subscribe to', el('select', { name: 'kind', onchange: chooseKind }, Object.entries(kinds).map(([value, text]) => el('option', { value }, text)))),
    el('label', { class: 'grow' }, 'Names, separated by spaces', el('input', { ...plain, name: 'names', class: 'mono', value: '*', required: true })),
    parts.toggle, parts.failure);
  parts.publish = el('form', { class: 'card find', onsubmit: submitting(publish) },
    el('label', null, 'Publish to', el('select', { name: 'kind' }, el('option', { value: 'channel' }, 'Channel'), el('option', { value: 'shard' }, 'Shard channel'))),
    el('label', { class: 'short' }, 'Name', el('input', { ...plain, name: 'channel', class: 'mono', required: true })),
    el('label', { class: 'grow' }, 'Message', linesField({ name: 'message', required: true })),
    el('button', null, 'Publish'), parts.outcome);
  section.replaceChildren(el('h1', null, 'Pub/sub'), parts.subscribe,
    el('div', { class: 'card' },
      el('div', { class: 'head' }, parts.total, parts.status, el('div', { class: 'push filter' }, parts.filter, parts.pause, el('button', { class: 'tiny', onclick: clear }, 'Clear'))),
      parts.rows, parts.hint),
    parts.publish);
  addEventListener('pagehide', close);
  setStatus('off', 'Not subscribed');
  draw();
}

export function update(section, state) {
  alone = state.report?.nodes === 1;
}

// close ends the subscription.
export function close() {
  if (!subscription) return;
  subscription.abort();
  subscription = null;
  setStatus('off', 'Not subscribed');
}

function setStatus(kind, text, failure = '') {
  show(parts.status, el('span', { class: 'dot ' + kind }), text);
  parts.failure.textContent = failure;
  parts.toggle.textContent = subscription ? 'Unsubscribe' : 'Subscribe';
  parts.subscribe.elements.kind.disabled = parts.subscribe.elements.names.readOnly = !!subscription;
}

// subscribe receives messages until close is called. Once it has been subscribed, it subscribes
// again after a failure, such as a failover.
async function subscribe() {
  const { signal } = subscription = new AbortController();
  const { kind, names } = parts.subscribe.elements;
  setStatus('warn', 'Subscribing …');
  for (let established = false; !signal.aborted; await new Promise((resolve) => { setTimeout(resolve, retryDelay); })) {
    let live = false;
    try {
      for await (const batch of stream('subscribe', { kind: kind.value, names: names.value }, signal)) {
        if (signal.aborted) return;
        if (!live) setStatus('', 'Subscribed');
        established = live = true;
        receive(batch);
        if (batch.error) throw new Error(batch.error);
      }
      throw new Error('the connection to the console was closed');
    } catch (error) {
      if (signal.aborted) return;
      if (live) append([{ at: Date.now(), note: `Messages may be missing here: ${error.message}.` }]);
      if (!established || error instanceof Unauthorized || error.status === 403) {
        close();
        parts.failure.textContent = error.message;
      } else setStatus('warn', 'Reconnecting …', error.message);
    }
  }
}

// receive adds a batch. One that has dropped messages is full, so it replaces all rows.
function receive({ messages = [], dropped = 0 }) {
  received += messages.length + dropped;
  append(messages);
}

function append(entries) {
  pending = [...pending, ...entries].slice(-maxRows);
  draw();
}

function clear() {
  pending = [];
  received = 0;
  parts.rows.replaceChildren();
  draw();
}

function draw() {
  parts.total.textContent = many(received, 'message', 'messages');
  parts.pause.textContent = paused ? 'Resume' : 'Pause';
  parts.hint.textContent = received > maxRows ? `Only the newest ${count(maxRows)} are kept.` : 'Messages appear here while you are subscribed. Leaving this tab ends the subscription.';
  if (paused) return;
  parts.rows.prepend(...pending.splice(0).reverse().map(row).map(applyFilter));
  for (const old of [...parts.rows.children].slice(maxRows)) old.remove();
}

function row({ at, note, channel, payload }) {
  const text = (c) => [c.text, c.cut && el('span', { class: 'soft' }, ` … of ${bytes(c.size)}`)];
  return el('li', null, el('time', { class: 'soft small' }, `${clock(at)}.${String(at % 1000).padStart(3, '0')}`),
    note ? el('span', { class: 'pending' }, note) : [el('code', null, text(channel)), el('pre', null, text(payload))]);
}

// applyFilter never hides the note about a gap, since the missing messages may match.
function applyFilter(item) {
  const wanted = parts.filter.value.toLowerCase();
  item.hidden = wanted !== '' && !item.querySelector('.pending') && ![...item.children].slice(1).some((part) => part.textContent.toLowerCase().includes(wanted));
  return item;
}

// publish takes the message out of its field, so that it is sent once. An error puts it back.
function publish() {
  const { kind, channel, message } = parts.publish.elements;
  const request = { shard: kind.value === 'shard', channel: channel.value, text: message.value };
  message.value = '';
  publishing = publishing.then(() => api('publish', request)).then(
    ({ receivers }) => show(parts.outcome, el('span', { class: 'soft small' }, `Published at ${clock(Date.now())} to ${many(receivers, 'subscriber', 'subscribers')}${alone ? '' : ', not counting those on other nodes'}.`)),
    (error) => {
      message.value ||= request.text;
      show(parts.outcome, el('span', { class: 'error' }, error.message));
    });
}
