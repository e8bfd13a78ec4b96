// Endpoints of all nodes, with search; all about one of this node.
import { h, text, printable, chip, age, note, milliseconds, card, command, coverage, Filter } from './dom.js';
import { ask } from './link.js';
import { Table } from './table.js';
import { mapping } from './ports.js';

function facts(pairs) {
  return h('dl', { class: 'facts wide-facts' }, pairs.filter(([, v]) => v !== '' && v !== undefined && v !== null && v !== 0)
    .flatMap(([k, v]) => [h('dt', {}, k), h('dd', {}, typeof v === 'object' ? v : text(v))]));
}

// A remark about an endpoint that works is no error.
const reasonClass = (e) => (['rejected', 'retrying'].includes(e.state) ? 'reason' : 'reason remark');

function phases(list) {
  const total = list.reduce((sum, p) => sum + p.ms, 0);
  return h('div', { class: 'phases' }, h('h4', {}, `The attach took ${milliseconds(total)}`),
    h('ol', {}, list.map((p) => {
      const li = h('li', {}, h('span', { class: 'phase-bar', 'aria-hidden': 'true' }), h('span', {}, `${printable(p.name)} ${milliseconds(p.ms)}`));
      li.style.setProperty('--share', total ? p.ms / total : 0);
      return li;
    })));
}

async function details(row, signal) {
  const basic = [['State', row.state], ['Container', row.container], ['Namespace', row.namespace], ['Network', row.network], ['Address', row.address],
    ['Address in Docker', row.dockerAddress], ['IPv6', row.ipv6Address || row.ipv6Reason], ['DNS', row.dnsName], ['Ports', row.ports?.map(mapping).join(', ')], ['Interface', row.ifname]];
  if (!row.local) {
    return h('div', { class: 'inside' }, facts([...basic, ['MAC', row.mac], ['Host interface', row.hostIfname], ['Ready', row.ready], ['Source', row.source]]),
      h('p', { class: 'help' }, `For more, run on ${printable(row.node)}: `, h('code', {}, `stellar endpoint inspect ${printable(row.namespace)}/${printable(row.container)}`)));
  }
  const { namespace, container, network, ifname } = row;
  const { data: d } = await ask(`/api/endpoint?${new URLSearchParams({ namespace, container, network, ifname })}`, signal);
  return h('div', { class: 'inside' },
    d.reason ? h('p', { class: reasonClass(d) }, printable(d.reason)) : null,
    facts([...basic, ['MAC', d.mac], ['Host interface', d.hostIfname], ['Gateway', d.gateway], ['MTU', d.mtu], ['Ready', d.ready], ['Source', d.source],
      ['Hostname', d.hostname], ['Lease', d.leaseState], ['Static address', d.static ? 'yes' : ''], ['Strict', d.strict ? 'yes' : ''],
      ['Not replicated yet', d.provisional ? 'yes' : ''], ['PID', d.pid], ['Namespace inode', d.netns], ['Created', d.created ? age(d.created) : '']]),
    d.phases?.length ? phases(d.phases) : null);
}

export function endpointsView(_, place) {
  const filter = new Filter(place, ['node', 'network']);
  const gaps = h('div', { class: 'gaps' });
  const table = new Table({
    place, url: '/api/endpoints', what: ['endpoint', 'endpoints'], hint: 'container, address, network, node, reason',
    params: () => filter.values, cleared: () => filter.clear(),
    shown: (data) => gaps.replaceChildren(...coverage(data, 'endpoints there are shown as last replicated')),
    key: (e) => e.key, details,
    empty: () => note('empty', 'No endpoints yet', 'A container with this label gets a network:', command('sudo ctr run -d --label stellar.io/network=true docker.io/library/busybox:latest web sleep 1d')),
    columns: [
      { name: 'container', title: 'Container', cell: (e) => h('span', { title: e.container.length > 12 ? printable(e.container) : null }, text(e.label)) },
      { name: 'state', title: 'State', cell: (e) => h('span', {}, chip(e.state), e.down ? [' ', chip('dead', 'machine down')] : null, e.reason ? h('span', { class: reasonClass(e) }, printable(e.reason)) : null) },
      { name: 'address', title: 'Address', cell: (e) => [h('span', { class: 'address' }, text(e.address)), e.dockerAddress ? h('span', { class: 'sub address' }, `Docker: ${printable(e.dockerAddress)}`) : null,
        e.ipv6Address ? h('span', { class: 'sub' }, text(e.ipv6Address)) : null] },
      { name: 'network', title: 'Network', cell: (e) => text(e.network) },
      { name: 'node', title: 'Node', cell: (e) => e.node },
      { name: 'namespace', title: 'Namespace', cell: (e) => e.namespace },
      { name: 'ifname', title: 'Interface', sortable: false, cell: (e) => e.ifname },
      { name: 'since', title: 'Age', numeric: true, cell: (e) => age(e.since) },
    ],
  });
  const el = card('endpoints', 'Endpoints', filter.el, gaps, table.el);
  return { title: 'Endpoints', el, refresh: () => table.refresh(), leave: () => table.leave() };
}
