// The names that this node's DNS server answers: services, records, containers and nodes.
import { h, text, number, plural, chip, tag, href, command, card, note, printable, Filter } from './dom.js';
import { Table } from './table.js';

// single: the row has one state, that of all its entries.
const single = (row) => row.replicas === 0 || (row.replicas === 1 && row.kind !== 'service');

function entry(e, row) {
  const owner = e.container && e.container !== row.short ? `${e.container} on ${e.node}` : e.node ? `on ${e.node}` : '';
  return h('li', {}, h('span', { class: 'value' }, text(e.type === 'CNAME' ? `CNAME ${e.value}` : e.value)),
    owner ? h('span', { class: 'on' }, printable(owner)) : null, e.state === 'answered' || single(row) ? null : chip(e.state));
}

function entries(row) {
  const more = row.count - row.entries.length;
  return h('ul', { class: 'entries' }, row.entries.map((e) => entry(e, row)),
    more ? h('li', {}, h('a', { href: href('names', { name: row.name }) }, `and ${number(more)} more`)) : null);
}

function state(row) {
  if (single(row)) return chip(row.entries[0].state);
  const grade = row.answered === row.replicas ? 'OK' : row.answered > 0 ? 'WARN' : 'ERR';
  return [chip(grade, `${number(row.answered)} of ${plural(row.replicas, row.kind === 'service' ? 'replica' : 'container')}`), row.shared ? tag('shared', 'warn') : null];
}

export function namesView(_, place) {
  const filter = new Filter(place, ['name']);
  const hint = h('p', { class: 'help hint', hidden: true }, 'Each container gets a name. Containers with the label ', h('code', {}, 'stellar.io/service=web'),
    ' share one, and ', h('code', {}, 'sudo stellar dns set printer 192.168.1.7'), ' adds a static record.');
  const table = new Table({
    place, url: '/api/names', what: filter.values.name ? ['address', 'addresses'] : ['name', 'names'], hint: 'name, address, container, node', states: 'Kind', sort: 'kind',
    params: () => filter.values, cleared: () => filter.clear(), key: (r) => `${r.name} ${r.kind} ${r.entries[0].value}`,
    empty: () => note('empty', 'No names yet', 'Each container gets one. To name something else:', command('sudo stellar dns set printer 192.168.1.7')),
    shown: (data) => { hint.hidden = data.total === 0 || data.total !== data.states.node; },
    columns: [
      { name: 'name', title: 'Name', cell: (r) => [h('strong', {}, text(r.short)), h('span', { class: 'domain' }, printable(r.name.slice(r.short.length)))] },
      { name: 'kind', title: 'Kind', cell: (r) => r.kind },
      { name: 'state', title: 'State', sortable: false, cell: state },
      { name: 'value', title: 'Value', sortable: false, long: true, cell: entries },
    ],
  });
  return { title: 'Names', el: card('names', 'Names', filter.el, table.el, hint), refresh: () => table.refresh(), leave: () => table.leave() };
}
