// The published and forwarded ports of all nodes.
import { h, text, plural, tag, href, command, card, coverage, note, update, Filter } from './dom.js';
import { fix, problemList } from './problems.js';
import { Table } from './table.js';

export const range = (first, count) => (count > 1 ? `${first}-${first + count - 1}` : String(first));
const join = (address, ports) => (address ? `${address.includes(':') ? `[${address}]` : address}:${ports}` : ports);
export const hostPort = (p) => join(p.hostAddress, range(p.hostPort, p.count));

// mapping is a published port as the command line prints it.
export const mapping = (p) => `${hostPort(p)}:${range(p.containerPort, p.count)}/${p.protocol}${p.reach === 'anyone' ? '' : ` (${p.reach})`}`;

const REACH = 'Reach: unrestricted by Stellar, an allow-list, clients with private addresses, or programs on the host. Behind a NAT, the internet reaches a port only if the router forwards it too. The ports of Docker’s containers outside Stellar’s networks are listed only if they are public.';

// container names the machine of a forwarded port's container, and says why the port does not answer.
function container({ container: name, target }) {
  if (!target) return name;
  const { node, problem } = target;
  return [
    text(name), node ? tag(`on ${node}`) : null,
    problem ? h('span', { class: problem.severity === 'error' ? 'reason' : 'reason remark' }, text(problem.message)) : null, fix(problem?.mend),
  ];
}

export function portsView(_, place) {
  const filter = new Filter(place, ['node']);
  const gaps = h('div', { class: 'gaps' });
  const hint = h('p', { class: 'help hint', hidden: true }, REACH);
  const count = h('p', { class: 'count' });
  const table = new Table({
    place, url: '/api/ports', what: ['port', 'ports'], hint: 'port, node, container', states: 'Reach',
    params: () => filter.values, cleared: () => filter.clear(), key: (p) => `${p.node} ${mapping(p)}`,
    shown: (data) => {
      count.textContent = plural(data.publicCount, 'public port');
      update(gaps, [
        ...coverage(data, 'ports published there are not listed'),
        problemList('Why public ports may be missing', data.gaps.items, data.gaps.count, 'sudo stellar port ls --public'),
      ]);
      hint.hidden = data.matched === 0;
    },
    empty: () => note('empty', 'No published or forwarded ports',
      'To make port 80 of a container reachable at port 8080 of its node:', command('sudo stellar run -d -p 8080:80 nginx')),
    columns: [
      { name: 'port', title: 'Host port', cell: (p) => [text(`${hostPort(p)}/${p.protocol}`), p.ipv6 ? tag('IPv6') : null, p.public ? tag('public') : null] },
      { name: 'node', title: 'Node', cell: (p) => [h('a', { href: href('machines', { from: p.node }) }, text(p.node)), p.nat ? tag('NAT') : null] },
      { name: 'container', title: 'Container', cell: container },
      { name: 'target', title: 'Forwards to', cell: (p) => h('span', { class: 'address' }, join(p.address, range(p.containerPort, p.count))) },
      { name: 'network', title: 'Network', cell: (p) => p.network ?? '' },
      { name: 'reach', title: 'Reach', cell: (p) => [text(p.clients), p.allowFrom ? h('span', { class: 'sub' }, text(p.allowFrom.replaceAll(',', ', '))) : null] },
    ],
  });
  return { title: 'Ports', el: card('ports', 'Published and forwarded ports', [filter.el, count], gaps, table.el, hint), refresh: () => table.refresh(), leave: () => table.leave() };
}
