// The application shell: login, navigation, and the cluster state, which is polled every second
// while the page is visible.

import { api, login, logout, Unauthorized, session } from './api.js';
import { ask, closeDialog, el, show } from './dom.js';
import { latest } from './requests.js';
import { clock, updateCountdowns } from './time.js';
import * as activity from './activity.js';
import * as backups from './backups.js';
import * as cluster from './cluster.js';
import * as commands from './commands.js';
import * as importer from './import.js';
import * as keys from './keys.js';
import * as pubsub from './pubsub.js';
import * as search from './search.js';
import * as settings from './settings.js';

const views = { cluster, activity, keys, import: importer, search, pubsub, backups, settings, commands };
const every = 1000;

const $ = (id) => document.getElementById(id);
const part = (name) => $('part-' + name); // prefixed, or the browser would scroll to the element
let state = null; // the latest cluster state
let named = false;
let user = null; // whose data the views hold
let timer;
const startPoll = latest();

function current() {
  const [name] = location.hash.slice(1).split('/');
  return Object.hasOwn(views, name) ? name : 'cluster';
}

function showOnly(shown) {
  for (const [name, view] of Object.entries(views)) {
    part(name).hidden = name !== shown;
    if (name !== shown) view.close?.();
  }
}

function navigate() {
  if ($('nav').hidden) return;
  showOnly(current());
  for (const link of $('nav').children) {
    if (link.hash.slice(1) === current()) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
  }
  views[current()].open(part(current()));
  if (state) views[current()].update(part(current()), state);
}

function setBanner(text) {
  $('away').hidden = !text;
  if ($('away').textContent !== text) $('away').textContent = text;
}

const verdicts = { healthy: ['', 'Healthy'], degraded: ['warn', 'Degraded'], unusable: ['bad', 'Unusable'] };

function header() {
  let [kind, text] = verdicts[state.report?.health] ?? ['off', 'Loading …'];
  if (state.problems?.length && kind === '') [kind, text] = ['warn', 'Needs attention'];
  const unserved = !state.lost && state.report?.unserved;
  if (unserved) [kind, text] = ['bad', unserved.share < 1 ? 'Partial outage' : 'Outage'];
  if (state.lost) [kind, text] = ['bad', 'No contact'];
  show($('health'), el('span', { class: 'dot ' + kind }), text);
  document.body.classList.toggle('outage', kind === 'bad');
  $('outage').hidden = !unserved;
  show($('outage'), unserved && unserved.summary + '.');
  document.title = state.lost || kind === 'bad' ? `(!) ${text} – Cairn` : 'Cairn';
}

async function poll() {
  clearTimeout(timer);
  const signal = startPoll();
  updateCountdowns();
  try {
    state = await api('state', {}, signal);
    setBanner(state.lost ? `No node is responding: ${state.lost.replaceAll('\n', '; ')}.` + (state.report ? ` The data shown is from the last response. Updates resume when the cluster is reachable (last attempt: ${clock(state.at)}).` : '') : '');
    header();
    views[current()].update(part(current()), state);
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof Unauthorized) return enter();
    setBanner(error.message);
  }
  if (!document.hidden) timer = setTimeout(poll, every);
}

// enter starts a session, or shows the login form.
async function enter() {
  clearTimeout(timer);
  let welcome;
  try {
    welcome = await session();
  } catch (error) {
    setBanner(error.message);
    timer = setTimeout(enter, 2 * every);
    return;
  }
  if (welcome.error) {
    setBanner('No node is responding: ' + welcome.error.replaceAll('\n', '; '));
    timer = setTimeout(enter, 2 * every);
    return;
  }
  setBanner('');
  if (welcome.token) begin(welcome);
  else showLogin(welcome.user);
}

function begin(welcome) {
  if (user !== null && user !== welcome.user) return location.reload(); // clears the other user's data
  ({ user, named } = welcome);
  $('login').hidden = $('wait').hidden = true;
  $('nav').hidden = false;
  show($('account'), el('span', null, welcome.user), el('button', { class: 'tiny', onclick: named ? confirmLogout : () => showLogin('') }, named ? 'Log out' : 'Log in'));
  navigate();
  poll();
}

function showLogin(name) {
  clearTimeout(timer);
  startPoll();
  closeDialog();
  $('nav').hidden = $('wait').hidden = true;
  showOnly(null);
  show($('health'));
  $('outage').hidden = true;
  document.body.classList.remove('outage');
  show($('account'));
  $('login').hidden = false;
  const form = $('login').querySelector('form');
  form.elements.user.value ||= name;
  form.elements[form.elements.user.value ? 'password' : 'user'].focus();
}

async function confirmLogout() {
  const job = state?.jobs.find(({ state }) => state === 'running');
  const sure = !job || await ask('Log out?', el('p', null, `If this session started it, logging out stops this job: ${job.title}.`), [{ text: 'Cancel' }, { text: 'Log out', value: true, main: true }]);
  if (!sure) return;
  await logout().catch(() => {});
  location.reload(); // clears all displayed data
}

$('login').querySelector('form').onsubmit = async (event) => {
  event.preventDefault();
  const form = event.currentTarget;
  const failure = form.querySelector('.error');
  const button = form.querySelector('button');
  button.disabled = true;
  failure.textContent = '';
  try {
    const welcome = await login(form.elements.user.value, form.elements.password.value);
    form.reset();
    state = null;
    begin(welcome);
  } catch (error) {
    failure.textContent = error.message;
    form.elements.password.select();
  } finally {
    button.disabled = false;
  }
};

// The hash selects the view, so the link must not change it.
document.querySelector('.skip').onclick = (event) => { event.preventDefault(); $('main').focus(); };

// In a narrow window, the navigation has its own row. The tab order follows the document.
const narrow = matchMedia('(width <= 1150px)');
narrow.onchange = () => $('nav')[narrow.matches ? 'before' : 'after']($('account'));
narrow.onchange();

addEventListener('hashchange', () => { $('main').focus({ preventScroll: true }); navigate(); });
document.addEventListener('visibilitychange', () => { if (!document.hidden && !$('nav').hidden) poll(); });
enter();
