// Shard helpers shared by the views: colours, slot ranges and health.

import { healthOf } from './storage.js';

// A shard keeps its colour as long as any of its nodes remains.
const colours = new Map();
let next = 0;

const dark = matchMedia('(prefers-color-scheme: dark)');
let tone;
const chooseTone = () => {
  const style = getComputedStyle(document.documentElement);
  tone = `${style.getPropertyValue('--shard-light')} ${style.getPropertyValue('--shard-colour')}`;
};
dark.addEventListener('change', chooseTone);

// colourOf returns a shard's colour, derived from its index.
export function colourOf(shard) {
  const ids = [shard.primary, ...shard.replicas].map((n) => n.id);
  const known = ids.find((id) => colours.has(id));
  const index = known === undefined ? next++ : colours.get(known);
  for (const id of ids) colours.set(id, index);
  if (!tone) chooseTone();
  return `oklch(${tone} ${((195 + index * 137.5) % 360).toFixed(1)})`; // the golden angle separates neighbours
}

// ranges parses slot ranges such as "0-99 200".
export const ranges = (text) => text.split(' ').filter(Boolean).map((part) => {
  const [first, last] = part.split('-').map(Number);
  return [first, last ?? first];
});

export const slotsText = (shard) => {
  const all = ranges(shard.slots);
  const shown = all.slice(0, 3).map(([a, b]) => (a === b ? `${a}` : `${a}–${b}`)).join(', ');
  return all.length > 3 ? `${shown} and ${all.length - 3} more` : shown;
};

export const nodesOf = (report) => [
  ...report.shards.flatMap((s) => [s.primary, ...s.replicas]), ...report.nodes_without_slots,
];

// unhealthy reports whether any node of the shard needs attention.
export const unhealthy = (shard) => [shard.primary, ...shard.replicas].some((n) => healthOf(n) !== 'ok');

export const dotOf = (node) => {
  if (healthOf(node) === 'ok') return '';
  return node.health === 'full sync' || node.health === 'fail?' ? 'warn' : 'bad';
};
