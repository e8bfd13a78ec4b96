// Networks with their containers, and the grants between them.
import { h, text, number, tag, href, command, card, note, printable } from './dom.js';
import { Table } from './table.js';

const MAX_PREFIXES = 4;

// prefixes shows the first of a list, one per line.
function prefixes(all) {
  const rest = all.slice(MAX_PREFIXES);
  return [all.slice(0, MAX_PREFIXES).map((p) => h('div', { class: 'nowrap' }, text(p))),
    rest.length ? h('span', { class: 'sub', title: printable(rest.join(', ')) }, `and ${number(rest.length)} more`) : null];
}

function container(c) {
  const problem = c.down ? 'machine down' : c.state === 'attached' ? '' : c.state;
  return h('li', { class: c.down || c.state === 'rejected' ? 'down' : null }, text(c.name), ' ', h('span', { class: 'on' }, printable(`on ${c.node}${problem ? `, ${problem}` : ''}`)));
}

function containers(n) {
  if (n.endpoints === 0) return h('span', { class: 'on' }, 'none');
  const more = n.endpoints - n.containers.length;
  return h('ul', { class: 'members' }, n.containers.map(container),
    more ? h('li', { class: 'rest' }, h('a', { href: href('endpoints', { network: n.name }) }, `and ${number(more)} more`)) : null);
}

const networkLink = (name) => h('a', { href: href('endpoints', { network: name }), title: 'Show its endpoints' }, text(name));

export function networksView(_, place) {
  const hint = h('p', { class: 'help hint', hidden: true }, 'All containers share one network. To isolate some, create another: ', h('code', {}, 'sudo stellar network create NAME'));
  const networks = new Table({
    place, url: '/api/networks', what: ['network', 'networks'], hint: 'name, subnet, project, container', states: null, key: (n) => n.name,
    empty: () => note('empty', 'No networks yet'), shown: (data) => { hint.hidden = data.total !== 1; },
    columns: [
      { name: 'name', title: 'Network', cell: (n) => h('span', { class: 'nowrap' }, networkLink(n.name), n.internal ? tag('internal', 'warn') : null) },
      { name: 'subnet', title: 'Subnet', cell: (n) => [prefixes(n.subnets), prefixes(n.ipv6Subnets ?? [])] },
      { name: 'allow', title: 'Allow from', cell: (n) => prefixes(n.allowFrom.split(',')) },
      { name: 'project', title: 'Project', cell: (n) => n.project ?? '' },
      { name: 'nodes', title: 'Nodes', numeric: true, cell: (n) => number(n.nodes) },
      { name: 'containers', title: 'Containers', long: true, cell: containers },
    ],
  });
  const grants = new Table({
    place, prefix: 'grants-', url: '/api/grants', what: ['grant', 'grants'], hint: 'network, port', states: null, key: (g) => `${g.from} ${g.to} ${g.port}`,
    empty: () => note('empty', 'No grants', 'Networks are isolated from each other. To let one open connections to another:', command('sudo stellar network allow FROM TO --port tcp/5432')),
    columns: [
      { name: 'from', title: 'From', cell: (g) => networkLink(g.from) },
      { name: 'to', title: 'To', cell: (g) => [h('span', { class: 'on', 'aria-hidden': 'true' }, '→ '), networkLink(g.to)] },
      { name: 'port', title: 'Port', cell: (g) => g.port ?? 'all' },
    ],
  });
  const about = (words) => h('p', { class: 'count' }, words);
  const el = h('div', {},
    card('networks', 'Networks', about('Internal: no way out of the cluster. Allow from: outside sources that may connect to container addresses.'), networks.el, hint),
    card('grants', 'Grants', about('A grant lets containers of one network open connections to another.'), grants.el));
  return {
    title: 'Networks', el, refresh: () => Promise.all([networks.refresh(), grants.refresh()]),
    leave() {
      networks.leave();
      grants.leave();
    },
  };
}
