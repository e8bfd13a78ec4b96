// This module renders the Services view: a table of the compose, labelled and external services, and a list of their problems.
import { h, text, plural, tag, chip, age, href, command, card, coverage, note, update } from './dom.js';
import { serviceTroubles } from './figures.js';
import { problemList } from './problems.js';
import { Table } from './table.js';
import { mapping, hostPort } from './ports.js';

const lines = (items) => (items.length ? items.map((item) => h('div', {}, text(item))) : '');

// target describes an external service. A node that does not answer reports only the service's network.
const target = (e) => (e.target ? `${e.target} ${e.ports.join(', ')} in ${e.network}` : `in ${e.network}`);

function service(s) {
  return [
    text(s.service),
    s.project && s.serviceLabel ? tag(s.serviceLabel) : null,
    s.copy ? tag(s.copy, s.copy === 'stray' ? 'warn' : '') : null,
    s.plainEngine ? tag('not on Stellar', 'warn') : null,
    s.name ? h('span', { class: 'sub' }, text(s.name)) : null,
    s.external ? h('span', { class: 'sub' }, text(target(s.external))) : null,
  ];
}

function state(s) {
  const failed = s.state === 'crashed' || s.state === 'restarting';
  return [
    h('span', { class: 'states' }, chip(s.state), s.health ? chip(s.health) : null),
    failed && s.exitCode ? h('span', { class: 'sub' }, `exit code ${s.exitCode}`) : null,
    s.reason ? h('span', { class: 'sub' }, text(s.reason)) : null,
  ];
}

function readiness(s) {
  if (!s.readiness) return '';
  const isFault = s.readiness === 'unreachable' || (s.readiness === 'not-running' && s.problem);
  return chip(isFault ? 'ERR' : s.readiness, s.readiness);
}

const group = (s) => (s.external ? 'External services' : s.project || 'Services by label');

const problems = (data) => problemList('Problems', data.problems.items, data.problems.count, 'sudo stellar service ls');

export function servicesView(_, place) {
  const notices = h('div', { class: 'gaps' });
  const count = h('p', { class: 'count' });
  const table = new Table({
    place, url: '/api/services', what: ['replica', 'replicas'], hint: 'project, service, node, port',
    key: (s) => `${s.project} ${s.service} ${s.node} ${s.container}`, group,
    shown: (data) => {
      count.textContent = `${plural(data.counts.total, 'service')}, ${serviceTroubles(data.counts) || 'none failing'}`;
      update(notices, [...coverage(data, 'the state of the services there is unknown'), problems(data)]);
    },
    empty: () => note('empty', 'No services yet', 'Give containers the label stellar.io/service, or type this in the directory of a compose file:', command('sudo stellar compose up -d')),
    columns: [
      { name: 'service', title: 'Service', cell: service },
      { name: 'node', title: 'Node', cell: (s) => h('a', { href: href('machines', { from: s.node }) }, text(s.node)) },
      { title: 'Address', sortable: false, optional: true, cell: (s) => (s.address ? h('span', { class: 'address' }, text(s.address)) : '') },
      { name: 'readiness', title: 'Readiness', optional: true, cell: readiness },
      { name: 'state', title: 'State', cell: state },
      { title: 'Since', sortable: false, wide: true, cell: (s) => age(s.since) },
      { title: 'Published', sortable: false, optional: true, cell: (s) => lines((s.publishedPorts ?? []).map(mapping)) },
      { title: 'Forwarded', sortable: false, optional: true, cell: (s) => lines((s.forwardedPorts ?? []).map((f) => `${hostPort(f)}/${f.protocol} on ${f.node}`)) },
    ],
  });
  return { title: 'Services', el: card('services', 'Services', count, notices, table.el), refresh: () => table.refresh(), leave: () => table.leave() };
}
