// This module renders the tiles above a view. The first screen counts machines, services, public ports and problems.
// Addresses, endpoints and Raft have a tile on their own tabs.
import { h, number, plural, percent, printable, grade } from './dom.js';

const sum = (counts) => Object.values(counts).reduce((a, b) => a + b, 0);

const figure = (title, value, more, kind = '') => h('div', { class: 'figure' }, h('dt', {}, title), h('dd', {}, value), h('dd', { class: `more ${kind}` }, more));

// unknown is the tile for a part of the overview that has not arrived, or has failed.
const unknown = (title, part) => figure(title, '–', part ? 'unknown' : 'asking the nodes…', part ? 'warn' : '');

function machines({ machines: counts }) {
  const troubles = Object.entries(counts).filter(([word]) => word !== 'ready').map(([word, n]) => `${number(n)} ${word}`).join(', ');
  if (!troubles) return figure('Machines', number(sum(counts)), 'all ready');
  return figure('Machines', number(sum(counts)), troubles, counts.dead ? 'err' : 'warn');
}

// serviceTroubles says what is wrong with the services, for their tile and for their view.
export const serviceTroubles = ({ failing, unknown: unsure, silent }) =>
  [failing && `${number(failing)} failing`, unsure && `${number(unsure)} unknown`, silent && `no answer from ${plural(silent, 'node')}`].filter(Boolean).join(', ');

function services(overview) {
  if (!overview || overview.problem) return unknown('Services', overview);
  const { total, failing } = overview.services;
  const troubles = serviceTroubles(overview.services);
  if (!troubles) return figure('Services', number(total), 'none failing');
  return figure('Services', number(total), troubles, failing ? 'err' : 'warn');
}

function publicPorts(part) {
  if (!part || part.problem) return unknown('Public ports', part);
  if (part.gapCount) return figure('Public ports', `≥ ${number(part.total)}`, 'the list is incomplete', 'warn');
  if (!part.total && part.unlistedCount) return figure('Public ports', '–', 'none is known');
  return figure('Public ports', number(part.total), 'forwarded or published');
}

function problems(overview) {
  if (!overview || overview.problem) return unknown('Problems', overview);
  const { state, findings } = overview;
  if (state === 'OK') return figure('Problems', '0', 'none found');
  if (findings.count === 0) return figure('Problems', '–', 'not everything is known', 'warn');
  return figure('Problems', number(findings.count), 'listed below', grade(state));
}

function addresses(s) {
  const total = s.used + s.cooling + s.free;
  return figure('Addresses used', percent(s.used + s.cooling, total), `${number(s.used)} of ${number(total)}`);
}

function endpoints(s) {
  const bad = (s.endpoints.rejected ?? 0) + (s.endpoints.retrying ?? 0);
  if (bad) return figure('Endpoints', number(sum(s.endpoints)), `${number(bad)} failing on this node`, 'warn');
  return figure('Endpoints', number(sum(s.endpoints)), `${number(s.endpoints.attached ?? 0)} attached`);
}

function raft(s) {
  const check = (name) => s.checks.find((c) => c.name === name);
  const hasLeader = check('leader')?.state === 'OK';
  return figure('Raft', hasLeader ? 'Leader answers' : 'No leader', printable(check('raft')?.reason), hasLeader ? '' : 'warn');
}

const tiles = {
  machines: (s, overview) => [machines(s), services(overview), publicPorts(overview?.public), problems(overview)],
  map: (s) => [addresses(s)],
  endpoints: (s) => [endpoints(s)],
  raft: (s) => [raft(s)],
};

// figures returns a view's tiles, or null if it has none. overview is null until the nodes have answered.
export function figures(view, summary, overview) {
  if (summary.problem || !tiles[view]) return null;
  return h('dl', { class: 'figures', 'data-key': 'figures' }, tiles[view](summary, overview));
}
