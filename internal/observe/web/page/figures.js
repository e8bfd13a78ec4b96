// This module renders the tiles above a view. The first screen counts machines, services, public ports and problems.
// Addresses, endpoints and Raft have a tile on their own tabs.
import { h, number, plural, percent, printable } from './dom.js';

const sum = (counts) => Object.values(counts).reduce((a, b) => a + b, 0);

const figure = (title, value, more, kind = '') => h('div', { class: 'figure' }, h('dt', {}, title), h('dd', {}, value), h('dd', { class: `more ${kind}` }, more));

// unknown is the tile for a part of the overview that has not arrived, or has failed.
const unknown = (title, part) => figure(title, '–', part ? 'unknown' : 'asking the nodes…', part ? 'warn' : '');

function machines(s) {
  const dead = sum(s.dead);
  const others = Object.entries(s.nodes).filter(([status]) => status !== 'ready').map(([status, n]) => [status, n - (s.dead[status] ?? 0)]);
  const troubles = [['dead', dead], ...others].filter(([, n]) => n > 0).map(([word, n]) => `${number(n)} ${word}`).join(', ');
  if (!troubles) return figure('Machines', number(sum(s.nodes)), 'all ready');
  return figure('Machines', number(sum(s.nodes)), troubles, dead ? 'err' : 'warn');
}

function services(part) {
  if (!part || part.problem) return unknown('Services', part);
  const troubles = [part.failing && `${number(part.failing)} failing`, part.silent && `no answer from ${plural(part.silent, 'node')}`].filter(Boolean).join(', ');
  return figure('Services', number(part.total), troubles || 'none failing', troubles ? 'warn' : '');
}

function publicPorts(part) {
  if (!part || part.problem) return unknown('Public ports', part);
  if (part.gapCount) return figure('Public ports', `≥ ${number(part.total)}`, 'the list is incomplete', 'warn');
  if (!part.total && part.unlistedCount) return figure('Public ports', '–', 'none is known');
  return figure('Public ports', number(part.total), 'forwarded or published');
}

// problems counts this node's findings, the machines that are down, and the failing services and forwarded ports.
function problems(s, overview) {
  if (!overview) return unknown('Problems', overview);
  const kinds = [
    [s.checks.filter((c) => c.state !== 'OK').length, 'check'], [s.machines.count, 'machine'],
    [overview.services.failing, 'service', '#/services'], [overview.forwards.findings?.count, 'port', '#/ports'],
  ].filter(([n]) => n > 0);
  const total = sum(kinds.map(([n]) => n));
  const isPartial = overview.services.problem || overview.services.silent || overview.forwards.problem;
  if (total === 0) return isPartial ? figure('Problems', '0', 'not all nodes have answered', 'warn') : figure('Problems', '0', 'none found');
  const parts = kinds.map(([n, what, href], i) => [i ? ', ' : '', href ? h('a', { href }, plural(n, what)) : plural(n, what)]);
  return figure('Problems', number(total), parts, 'err');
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
  machines: (s, overview) => [machines(s), services(overview?.services), publicPorts(overview?.public), problems(s, overview)],
  map: (s) => [addresses(s)],
  endpoints: (s) => [endpoints(s)],
  raft: (s) => [raft(s)],
};

// figures returns a view's tiles, or null if it has none. overview is null until the nodes have answered.
export function figures(view, summary, overview) {
  if (summary.problem || !tiles[view]) return null;
  return h('dl', { class: 'figures', 'data-key': 'figures' }, tiles[view](summary, overview));
}
