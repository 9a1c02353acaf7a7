// Descriptions of a node's storage: its health, scrubs and repairs.

import { seconds } from './format.js';
import { dateTime } from './time.js';

const percent = (p) => (p?.total_bytes ? ` ${Math.floor((100 * p.read_bytes) / p.total_bytes)} %` : '');

// healthOf returns 'ok', or the node's most important problem.
export function healthOf(node) {
  if (node.health !== 'ok') return node.health;
  return node.engine_health ?? (node.role === 'replica' && node.storage?.different_slot_count ? 'differs' : 'ok');
}

// activityOf describes the running repair or scrub, if any.
export function activityOf({ storage }) {
  if (!storage) return '';
  if (storage.repair_state === 'fetching') return 'repairing' + percent(storage.repair_progress);
  if (storage.repair_state === 'handing-over') return 'failing over';
  return storage.scrub_state === 'idle' ? '' : 'scrubbing' + percent(storage.scrub_progress);
}

// lastScrubOf describes the last completed scrub. INFO alone does not show whether there was one.
export function lastScrubOf({ storage }) {
  if (!storage) return '';
  const age = seconds(storage.scrub_age_seconds);
  if (storage.last_scrub_ms === undefined) return 'no scrub for ' + age;
  return storage.last_scrub_ms ? `scrubbed ${age} ago` : 'no scrub yet';
}

// repairRows returns a table row for each repair and handover, newest first.
export const repairRows = (node) => (node.storage?.history ?? []).toReversed().map((r) => [
  dateTime(r.time_ms), `${r.automatic ? 'automatic' : 'manual'} ${r.action}`, r.peer || '–', r.cause,
  r.error ? 'failed: ' + r.error : `took ${r.duration_ms < 1000 ? r.duration_ms + ' ms' : seconds(r.duration_ms / 1000)}`,
]);
