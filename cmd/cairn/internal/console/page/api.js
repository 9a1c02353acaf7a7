// The client for the console's API. The token proves that a request comes from this page. It is
// stored for other tabs, and is useless without the session cookie. No password is stored.

import { inLocalTime } from './time.js';

const tokenKey = 'cairn-token' + location.pathname; // a reverse proxy can serve several consoles
let token = localStorage.getItem(tokenKey) ?? '';

export class Unauthorized extends Error {}

// request returns a successful response, and throws the error of any other.
async function request(path, options) {
  let response;
  try {
    response = await fetch(path, { ...options, credentials: 'same-origin', cache: 'no-store' });
  } catch {
    throw new Error('The console is not responding: is "cairn console" still running?');
  }
  if (response.ok) return response;
  const type = response.headers.get('Content-Type') ?? '';
  const body = type.startsWith('application/json') ? await response.json()
    : { error: (type.startsWith('text/plain') && (await response.text()).trim()) || `The request failed with HTTP status ${response.status}.` };
  if (response.status === 401) throw new Unauthorized(body.error);
  throw Object.assign(new Error(inLocalTime(body.error)), { status: response.status, option: body.option });
}

const send = async (path, options) => (await request(path, options)).json();
const posting = (body) => ({ method: 'POST', headers: { 'Content-Type': 'application/json', 'X-Cairn-Token': token }, body: JSON.stringify(body ?? {}) });

// api calls an API endpoint as the logged-in user.
export const api = (name, body, signal) => send('api/' + name, { ...posting(body), signal });

// beacon is like api, but outlives the page and ignores the result.
export const beacon = (name, body) => fetch('api/' + name, { ...posting(body), keepalive: true }).catch(() => {});

// upload sends a file, and calls progress with the bytes sent, which fetch cannot report.
export const upload = (file, signal, progress) => new Promise((resolve, reject) => {
  const xhr = new XMLHttpRequest();
  xhr.open('POST', 'api/import/upload?name=' + encodeURIComponent(file.name));
  xhr.setRequestHeader('X-Cairn-Token', token);
  xhr.responseType = 'json';
  xhr.upload.onprogress = (event) => progress(event.loaded);
  xhr.onloadend = () => (xhr.status === 200 ? resolve(xhr.response)
    : reject(new Error(xhr.response?.error ?? 'The upload failed: the file is unreadable or too large, or the console is not responding.')));
  signal.onabort = () => xhr.abort();
  xhr.send(file);
});

// stream calls an endpoint that responds in JSON Lines, and yields each value as it arrives.
export async function* stream(name, body, signal) {
  const response = await request('api/' + name, { ...posting(body), signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = part.value.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) yield JSON.parse(line);
  }
}

let known;

// docs returns the documentation of all commands that the nodes support.
export function docs() {
  known ??= api('docs').catch((error) => { known = undefined; throw error; });
  return known;
}

function entered(welcome) {
  token = welcome.token ?? '';
  localStorage.setItem(tokenKey, token);
  return welcome;
}

export async function session() {
  token = localStorage.getItem(tokenKey) ?? ''; // another tab may have logged in
  return entered(await send('api/session', { headers: { 'X-Cairn-Token': token } }));
}
export const login = async (user, password) => entered(await api('login', { user, password }));
export const logout = async () => { await api('logout'); entered({}); };
