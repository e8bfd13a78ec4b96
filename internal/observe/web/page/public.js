// This module renders the first screen's answer to "what can the internet reach?".
import { h, text, number, plural, tag, chip, card, note, failure, printable } from './dom.js';
import { problemList } from './problems.js';
import { range } from './ports.js';

const OPEN_ROUTES = 8; // A longer list of host names starts collapsed.

// addresses shows the first address of each IP version.
function addresses(all) {
  if (!all?.length) return 'public address unknown';
  const shown = [all.find((a) => !a.includes(':')), all.find((a) => a.includes(':'))].filter(Boolean);
  return shown.join(', ') + (all.length > shown.length ? ` and ${number(all.length - shown.length)} more` : '');
}

// remark says why a port does not answer. The card of the problems has the fix.
function remark({ problem, inactive }) {
  if (problem) return h('p', { class: 'reason remark' }, problem.severity === 'error' ? chip('ERR', 'failing') : chip('WARN', 'warning'), ' ', text(problem.message));
  return inactive ? h('p', { class: 'reason remark' }, `Inactive: ${printable(inactive)}`) : null;
}

function port(p) {
  const place = p.external ? `${p.external}, via ${p.targetNode}` : p.targetNode && `on ${p.targetNode}`;
  return h('div', { class: 'public-port' },
    h('p', {}, h('strong', {}, text(`${range(p.hostPort, p.count)}/${p.protocol}`)), tag(p.kind)),
    h('p', {}, text(p.node), ' ', h('span', { class: 'soft' }, text(addresses(p.addresses)))),
    h('p', {}, h('span', { 'aria-label': 'leads to' }, '→ '), text(`${p.target}:${range(p.containerPort, p.count)}`), ' ', h('span', { class: 'soft' }, printable(place))),
    h('p', {}, p.allowFrom ? `Only ${printable(p.allowFrom.replaceAll(',', ', '))}` : 'Everyone'),
    remark(p));
}

function protection({ refused, middlewares }) {
  if (refused) return tag('refused');
  return middlewares?.length ? middlewares.map((name) => tag(name)) : chip('WARN', 'no middleware');
}

function route(r) {
  const source = `${r.protocol === 'http' ? 'router' : `${r.protocol} router`} ${r.router}${r.container ? `, ${r.container} on ${r.node}` : ''}`;
  return h('li', {},
    h('p', {}, h('span', { class: 'host' }, r.host === '*' ? 'any host name' : text(r.host)), r.conditional ? tag('some requests') : null),
    h('p', { class: 'middlewares' }, protection(r)),
    h('p', { class: 'soft' }, printable(source)));
}

function hostNames({ program, discovery, routes }, key, wasOpen) {
  const proxy = printable(discovery ? `${program}, with the discovery of ${discovery},` : program);
  if (!routes?.length) return h('p', { class: 'help' }, `${proxy} has no host names that Stellar knows of.`);
  const count = new Set(routes.map((r) => r.host)).size;
  return h('details', { 'data-list': key, open: wasOpen.get(key) ?? routes.length <= OPEN_ROUTES },
    h('summary', {}, `${proxy} serves ${plural(count, 'host name')}`), h('ul', { class: 'routes' }, routes.map(route)));
}

// groups joins the ports that lead to the same routes of one proxy.
function groups(ports) {
  const byKey = Map.groupBy(ports, (p, i) => (p.proxy ? JSON.stringify([p.node, p.target, p.targetNode, p.proxy]) : i));
  return [...byKey.values()];
}

function group(ports, wasOpen) {
  const [first] = ports;
  return h('li', {}, ports.map(port), first.proxy ? hostNames(first.proxy, `${first.node} ${first.hostPort}/${first.protocol} ${first.kind}`, wasOpen) : null);
}

const rest = (count) => (count ? h('li', {}, `And ${number(count)} more: `, h('code', {}, 'sudo stellar port ls --public')) : null);

function limits({ unlisted, unlistedCount, unseen }) {
  const more = unlistedCount > unlisted.length ? ` and ${number(unlistedCount - unlisted.length)} more` : '';
  return h('div', { class: 'help limits' },
    unlistedCount ? h('p', {}, `Ports may be missing, because no public address is known: ${printable(unlisted.join(', '))}${more}.`) : null,
    unseen.map((phrase) => h('p', {}, `Stellar cannot see ${printable(phrase)}.`)));
}

function content(data, wasOpen) {
  if (data.problem) return [failure(data.problem)];
  const none = data.gapCount || data.unlistedCount ? 'No public port is known.' : 'No forwarded or published port is public.';
  return [
    problemList('Why this list is incomplete', data.gaps, data.gapCount, 'sudo stellar port ls --public'),
    data.total ? h('ul', { class: 'public' }, groups(data.items).map((ports) => group(ports, wasOpen)), rest(data.total - data.items.length)) : h('p', {}, none),
    limits(data),
  ].filter(Boolean);
}

// PublicCard shows the public part of /api/overview.
export class PublicCard {
  #body = h('div', {}, note('loading', 'Loading…'));
  #status = h('p', {});
  #shown = '';
  el = card('public', 'What the internet can reach', this.#status, this.#body);

  // show keeps the lists that the user has opened or closed, and the focus on one of them.
  show(data) {
    const version = JSON.stringify(data);
    if (version === this.#shown) return;
    this.#shown = version;
    const lists = () => [...this.#body.querySelectorAll('details')];
    const wasOpen = new Map(lists().map((e) => [e.dataset.list, e.open]));
    const focused = lists().find((e) => e.contains(document.activeElement))?.dataset.list;
    this.#status.replaceChildren(data.gapCount ? chip('WARN', 'incomplete') : '');
    this.#body.replaceChildren(...content(data, wasOpen));
    lists().find((e) => e.dataset.list === focused)?.querySelector('summary').focus({ preventScroll: true });
  }
}
