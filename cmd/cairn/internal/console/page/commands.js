// The command line, with completion from COMMAND DOCS and confirmation of dangerous commands.

import { api, docs as allDocs } from './api.js';
import { ask, databaseField, el, linesField, show } from './dom.js';
import { many, micros } from './format.js';
import { nodesOf } from './shards.js';

const shown = 30; // choices
const maxEntries = 30; // replies and history entries

const examples = ['DBSIZE', 'INFO engine', 'SLOWLOG GET 10', 'CLIENT LIST', 'ACL WHOAMI', 'CONFIG GET *size*'];

let parts;
let docs = [];
let choices = [];
let selected = -1;
let lines = [];
let back = 0;
let queue = []; // the request in progress, and those that wait for it
let suggestion = null; // the line and the database to fill in when the view opens

export function open(section) {
  if (!parts) build(section);
  if (suggestion) {
    parts.db.value = suggestion.db;
    setInput(suggestion.line);
    suggestion = null;
  }
  if (!matchMedia('(pointer: coarse)').matches) parts.input.focus(); // an on-screen keyboard would cover the page
}

function build(section) {
  parts = { log: el('div', { class: 'log', role: 'log', 'aria-label': 'Replies' }), choices: el('ul', { class: 'choices', id: 'choices', role: 'listbox', hidden: true }), usage: el('p', { class: 'usage soft small' }) };
  parts.input = linesField({
    'aria-label': 'Command', placeholder: 'GET user:1',
    role: 'combobox', 'aria-controls': 'choices', 'aria-expanded': 'false', 'aria-autocomplete': 'list', onkeydown: press,
  });
  parts.input.oninput = complete;
  parts.input.onblur = () => hide();
  parts.node = el('select', { 'aria-label': 'Target node' });
  const form = el('form', { class: 'line' }, el('div', { class: 'typed' }, parts.input, parts.choices), parts.node, databaseField(), el('button', { class: 'main' }, 'Run'));
  parts.db = form.elements.db;
  form.onsubmit = (event) => { event.preventDefault(); enqueue(); };
  parts.log.append(el('p', { class: 'examples' }, examples.map((line) => el('button', { class: 'tiny', onclick: () => { setInput(line); parts.input.focus(); } }, el('code', null, line)))));
  section.replaceChildren(el('div', { class: 'card shell' }, form, parts.usage, parts.log));
  allDocs().then((all) => { docs = all; complete(); }).catch((error) => { parts.usage.textContent = 'No completion: ' + error.message; });
}

export function update(section, state) {
  if (!state.report) return;
  const chosen = parts.node.value;
  const addresses = nodesOf(state.report).map((n) => n.address).filter(Boolean);
  const targets = new Map([['', 'automatic']]);
  if (state.report.shards.length > 1) targets.set('*', 'all primaries');
  if (addresses.length > 1) targets.set('**', 'all nodes');
  for (const address of addresses) targets.set(address, address);
  // A target that has left the cluster stays selected, or the next command would run elsewhere.
  if (!targets.has(chosen)) targets.set(chosen, parts.node.selectedOptions[0].text);
  show(parts.node, [...targets].map(([value, text]) => el('option', { value }, text)));
  parts.node.value = chosen;
}

// suggest opens this view with a command filled in, without running it.
export function suggest(line, db) {
  suggestion = { line, db };
  location.hash = 'commands';
}

function setInput(text) {
  parts.input.value = text;
  complete();
}

// known returns the command that a line starts with, preferring a two-word name.
function known(line) {
  const words = line.trim().toUpperCase().split(/\s+/);
  return docs.find((d) => d.name === words.slice(0, 2).join(' ')) ?? docs.find((d) => d.name === words[0]);
}

function complete() {
  const line = parts.input.value;
  const typed = line.trimStart().toUpperCase().replace(/\s+/g, ' ');
  const doc = known(line);
  parts.usage.textContent = doc ? `${doc.name} ${doc.syntax} — ${doc.summary}` : 'Tab completes a command; the arrow keys recall earlier ones.';
  choices = typed && !line.includes('\n') ? docs.filter((d) => d.name.startsWith(typed) && d.name !== typed).slice(0, shown) : [];
  selected = -1;
  list();
}

function list() {
  parts.choices.hidden = choices.length === 0;
  parts.input.setAttribute('aria-expanded', String(choices.length > 0));
  if (selected >= 0) parts.input.setAttribute('aria-activedescendant', 'choice-' + selected);
  else parts.input.removeAttribute('aria-activedescendant');
  const { scrollTop } = parts.choices;
  parts.choices.replaceChildren(...choices.map((d, i) => {
    const item = el('li', { role: 'option', id: 'choice-' + i, 'aria-selected': String(i === selected) }, el('code', null, d.name), el('span', null, d.summary));
    item.onpointerdown = (event) => { event.preventDefault(); take(d); };
    return item;
  }));
  parts.choices.scrollTop = scrollTop;
  parts.choices.children[selected]?.scrollIntoView({ block: 'nearest' });
}

const hide = () => { choices = []; selected = -1; list(); };

function take(doc) {
  setInput(doc.name + ' ');
}

function press(event) {
  const { key } = event;
  if (key === 'Tab' && choices.length && !event.shiftKey) {
    event.preventDefault();
    take(choices[Math.max(0, selected)]);
  } else if (key === 'Enter' && selected >= 0) {
    event.preventDefault();
    take(choices[selected]);
  } else if (key === 'Escape') {
    hide();
  } else if ((key === 'ArrowDown' || key === 'ArrowUp') && !parts.input.value.includes('\n')) {
    event.preventDefault();
    const step = key === 'ArrowDown' ? 1 : -1;
    if (choices.length && !(step < 0 && selected < 0)) {
      selected = Math.max(-1, Math.min(choices.length - 1, selected + step));
      list();
    } else {
      back = Math.max(0, Math.min(lines.length, back - step));
      setInput(back ? lines[lines.length - back] : '');
      hide();
    }
  }
}

// enqueue takes the commands out of the field, one per line, so that each runs once. They run in
// order. If one fails or is cancelled, those after it return to the field.
async function enqueue() {
  const idle = queue.length === 0;
  const target = { node: parts.node.value, db: parts.db.valueAsNumber };
  queue.push(...parts.input.value.split('\n').filter((line) => line.trim()).map((line) => ({ ...target, line })));
  setInput('');
  back = 0;
  if (!idle) return;
  while (queue.length > 0 && await run(queue[0])) queue.shift();
  const skipped = queue.slice(1).map(({ line }) => line);
  queue = [];
  if (skipped.length === 0) return;
  setInput([...skipped, parts.input.value].join('\n').trimEnd());
  log(el('p', { class: 'pending' }, `${many(skipped.length, 'further command was', 'further commands were')} not run.`));
}

// run runs one command, and reports whether it has succeeded.
async function run(request) {
  if (lines.at(-1) !== request.line) lines = [...lines, request.line].slice(-maxEntries);
  const entry = log(el('div', null, reply(request, { text: 'Running …' })));
  let answers;
  try {
    answers = await api('command', request);
    if (answers[0]?.confirm) {
      const go = await ask('Run this command?', [el('pre', null, request.line), el('p', null, answers[0].confirm), el('p', { class: 'soft' }, `It runs on: ${answers[0].node}.`)],
        [{ text: 'Cancel' }, { text: 'Run', value: true, main: true }]);
      answers = go ? await api('command', { ...request, confirmed: true }) : [{ text: 'Cancelled.', failed: true }];
    }
  } catch (error) {
    answers = [{ text: error.message, failed: true }];
  }
  show(entry, answers.map((answer) => reply(request, answer)));
  return !answers.some((answer) => answer.failed);
}

const reply = ({ line, db }, { node, took, text }) => [
  el('div', { class: 'request' }, el('code', null, line), el('span', { class: 'soft small' }, [node, db && 'database ' + db, took && micros(took)].filter(Boolean).join(', '))),
  el('pre', null, text.trimEnd()),
];

function log(entry) {
  parts.log.prepend(entry);
  while (parts.log.children.length > maxEntries) parts.log.lastChild.remove();
  return entry;
}
