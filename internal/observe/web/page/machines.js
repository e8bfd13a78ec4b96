// The first screen: what the internet can reach, the machines of the cluster, and the paths between them.
import { h, text, number, plural, milliseconds, span, chip, tag, pathBadge, href, command, card, note, failure, printable, update } from './dom.js';
import { ask } from './link.js';
import { Table } from './table.js';
import { Diagram, condition, host } from './diagram.js';
import { ProblemsCard } from './problems.js';
import { PublicCard } from './public.js';

const MAX_CLIENTS = 8;
const MAX_AGE = 15000; // ms after which an overview is unknown, as after a time in the background

const lastAnswer = (m) => (m.lastAnswerMs ? `${span(m.lastAnswerMs)} ago` : '');

function details(m) {
  const clients = m.clients ?? [];
  const facts = [
    ['Status', m.status], ['Machine', m.machine], ['Last answer', lastAnswer(m)], ['Role', m.role], ['Address', m.address],
    ['Link address', m.link === host(m.address) ? '' : m.link], ['Behind NAT', m.nat ? 'yes' : 'no'], ['Router', m.router], ['Subnet', m.subnet], ['IPv6 subnet', m.ipv6Subnet],
    ['Version', m.version],
    ['Clients', clients.slice(0, MAX_CLIENTS).join(', ') + (clients.length > MAX_CLIENTS ? ` and ${number(clients.length - MAX_CLIENTS)} more` : '')],
  ];
  return [
    h('h3', {}, text(m.name), m.self ? tag('this node') : null, m.relay ? tag('relay') : null),
    h('dl', { class: 'facts' }, facts.filter(([, value]) => value).map(([title, value]) => [h('dt', {}, title), h('dd', {}, text(value))])),
    h('p', { class: 'actions', 'data-key': 'links' },
      h('a', { href: href('endpoints', { node: m.name }) }, plural(m.endpoints, 'endpoint')), h('a', { href: href('ports', { node: m.name }) }, 'Published ports')),
  ];
}

const meanings = { direct: 'plain route', router: 'through a router', tunnel: 'WireGuard', relay: 'WireGuard through a third node', none: 'no path' };

// footer is the legend of the paths in the diagram, or how to add the second machine.
function footer(data, machines) {
  if (data.total === 1) return [note('empty', 'This is the only machine', 'Add another one over SSH:', command('sudo stellar node add user@host'))];
  const used = new Set([...machines.map((m) => m.path), ...[...data.sites, ...data.links].flatMap((x) => x.paths)]);
  const omitted = data.omitted ? ` ${plural(data.omitted, 'more machine is', 'more machines are')} in the table.` : '';
  return [
    h('ul', { class: 'legend', 'aria-label': 'Legend' }, Object.entries(meanings).filter(([p]) => used.has(p)).map(([p, meaning]) => h('li', {}, pathBadge(p, `${p}: ${meaning}`)))),
    h('p', { class: 'help' }, `Each machine shows its path from ${printable(data.from)}. Select another with a click or the arrow keys.${omitted}`),
  ];
}

const columns = [
  { name: 'name', title: 'Node', cell: (m) => [h('a', { href: href('machines', { from: m.name }) }, text(m.name)), m.self ? tag('this node') : null, m.nat ? tag('NAT') : null] },
  { name: 'path', title: 'Path', optional: true, cell: (m) => (m.path ? pathBadge(m.path) : '') },
  { name: 'why', title: 'Why', sortable: false, wide: true, cell: (m) => m.why ?? '' },
  { name: 'status', title: 'Status', cell: (m) => chip(m.status) },
  { name: 'machine', title: 'Machine', optional: true, cell: (m) => (m.machine ? chip(m.machine) : '') },
  { name: 'rtt', title: 'RTT', numeric: true, optional: true, cell: (m) => (m.roundTripMs && condition(m) !== 'dead' ? milliseconds(m.roundTripMs) : '') },
  { name: 'answer', title: 'Last answer', numeric: true, optional: true, cell: lastAnswer },
  { name: 'address', title: 'Address', cell: (m) => m.address },
  { name: 'role', title: 'Role', wide: true, cell: (m) => m.role },
];

export function machinesView(app, place) {
  let from = place.get('from');
  let abort = null;
  let shown = null;
  const table = new Table({
    place, url: '/api/machines', what: ['machine', 'machines'], hint: 'name, address, path, dead, NAT', states: 'Status', columns,
    params: () => ({ from }), key: (m) => m.id, empty: () => note('empty', 'No machines yet'),
  });
  const problemsCard = new ProblemsCard();
  const publicCard = new PublicCard();
  const left = new AbortController();
  let askingNodes = false;
  let overview = null;
  let received = 0; // when the overview came
  const refresh = () => {
    askNodes(); // A silent node delays this answer by seconds, so the next refresh does not wait for it.
    return Promise.all([draw(), table.refresh()]);
  };
  const diagram = new Diagram((name) => {
    from = name;
    place.set({ from });
    refresh();
  });
  const [count, below, tableTitle] = [h('p', { class: 'count' }), h('div', { class: 'diagram-foot' }), h('span', {}, 'Paths')];
  const aside = h('aside', { class: 'card node-card', 'aria-label': 'The selected machine' });
  const body = h('div', { class: 'atlas', hidden: true }, h('div', {}, diagram.el, below), aside);
  const state = h('div', {}, note('loading', 'Loading…'));

  function show(data) {
    const machines = data.sites.flatMap((s) => s.machines);
    body.hidden = false;
    state.replaceChildren();
    count.textContent = plural(data.total, 'machine') + (data.encrypt ? ', encrypt=always' : '');
    tableTitle.textContent = `Paths from ${printable(data.from)}`;
    below.replaceChildren(...footer(data, machines));
    update(aside, machines.filter((m) => m.name === data.from).flatMap(details));
    diagram.show(data);
  }

  async function draw() {
    abort?.abort();
    const { signal } = (abort = new AbortController());
    try {
      const { data } = await ask(`/api/topology?${new URLSearchParams({ from })}`, signal);
      if (!signal.aborted && data !== shown) show((shown = data));
    } catch (e) {
      if (signal.aborted || (e.code === 'gone' && shown)) return;
      shown = null;
      body.hidden = true;
      state.replaceChildren(failure(e, refresh));
    }
  }

  function showOverview(data) {
    if (left.signal.aborted || data === overview) return;
    overview = data;
    problemsCard.show(data);
    if (data) publicCard.show(data.public);
    app.setOverview(data);
  }

  async function askNodes() {
    if (Date.now() - received > MAX_AGE) showOverview(null);
    if (askingNodes) return;
    askingNodes = true;
    try {
      showOverview((await ask('/api/overview', left.signal)).data);
    } catch (problem) {
      const keepsOldData = problem.code === 'gone' && overview; // The banner says that the data is old.
      if (!keepsOldData) showOverview({ problem, public: { problem: { code: problem.code, message: problem.message } } });
    }
    received = Date.now();
    askingNodes = false;
  }

  const el = h('div', {}, problemsCard.el, publicCard.el, card('machines', 'Machines', count, state, body),
    card('paths', tableTitle, h('p', { class: 'count' }, 'Machine, RTT and last answer are measured from this node.'), table.el));
  return {
    title: 'Overview', el, refresh,
    leave() {
      left.abort();
      abort?.abort();
      diagram.leave();
      table.leave();
    },
  };
}
