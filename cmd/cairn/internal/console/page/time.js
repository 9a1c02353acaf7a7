// Times. The page shows all of them in the browser's zone, which can differ from the console's.

import { el } from './dom.js';
import { seconds } from './format.js';

const minute = 60_000;
const twoDigits = (n) => String(n).padStart(2, '0');

export const maxDate = Date.UTC(9999, 0); // larger timestamps are shown as numbers

// utcOffset returns the minutes by which the local time is ahead of UTC.
export const utcOffset = (ms) => -new Date(ms).getTimezoneOffset();

// localISO returns a time as YYYY-MM-DDTHH:MM:SS.mmm, or '' if it is too large.
export const localISO = (ms) => (ms > maxDate ? '' : new Date(ms + utcOffset(ms) * minute).toISOString().slice(0, 23));

export const clock = (ms) => new Date(ms).toLocaleTimeString('en-GB');
export const dateTime = (time) => `${new Date(time).toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })} ${clock(time)}`;

// timeOrName matches a time as repo.FormatTime writes it, or a quoted name, which may contain one.
const timeOrName = /(--at ")?(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d(?:\.\d+)?) ([+-]\d\d:\d\d)("?)|"(?:[^"\\\n]|\\.)*"/g;

// inLocalTime converts the times in a message from the console.
export const inLocalTime = (text) => text.replace(timeOrName, (match, flag, day, time, zone, quote) => {
  const ms = Date.parse(`${day}T${time}${zone}`);
  if (Number.isNaN(ms)) return match;
  const offset = Math.abs(utcOffset(ms));
  const local = localISO(ms).replace('T', ' ').replace('.000', '');
  return `${flag ?? ''}${local} ${utcOffset(ms) < 0 ? '-' : '+'}${twoDigits(Math.floor(offset / 60))}:${twoDigits(offset % 60)}${quote}`;
});

// withDeadline adds to a key the time at which it expires, or null. A TTL is only true on arrival.
export const withDeadline = (key) => ({ ...key, deadline: key.ttl < 0 ? null : Date.now() + key.ttl });

const timeLeft = (deadline) => seconds(Math.max(0, deadline - Date.now()) / 1000);

// countdown returns an element with the time until deadline, which updateCountdowns keeps current.
export const countdown = (deadline) => el('span', { 'data-deadline': deadline }, timeLeft(deadline));

export function updateCountdowns() {
  for (const node of document.querySelectorAll('[data-deadline]')) {
    const text = timeLeft(Number(node.dataset.deadline));
    if (node.textContent !== text) node.textContent = text;
  }
}
