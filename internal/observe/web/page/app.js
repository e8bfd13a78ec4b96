// What is around the views: which one is open, the figures on top, whether the agent
// is there, and when to ask it again.
import { h, text, plural, chip, printable, span, grow, update } from './dom.js';
import { link, ask, hasToken, takeToken, useToken, Problem, MAX_SILENCE } from './link.js';
import { Place } from './place.js';
import { fix } from './problems.js';
import { figures } from './figures.js';
import { machinesView } from './machines.js';
import { servicesView } from './services.js';
import { networksView } from './networks.js';
import { namesView } from './names.js';
import { portsView } from './ports.js';
import { mapView } from './map.js';
import { endpointsView } from './endpoints.js';
import { routesView } from './routes.js';
import { raftView } from './raft.js';
import { eventsView } from './events.js';

const views = {
  machines: machinesView, services: servicesView, networks: networksView, names: namesView, ports: portsView,
  endpoints: endpointsView, map: mapView, routes: routesView, raft: raftView, events: eventsView,
};
const PERIOD = 5000; // between questions while nothing happens
const SOON = 2000; // after an event; many come at once
const NO_ANSWER = 'The agent does not answer.';

const $ = (id) => document.getElementById(id);
const main = $('main');
let summary = null;
let overview = null; // what all nodes have answered for the first screen
let place = null;
let view = null;
let answered = Date.now(); // when the agent last did
let trouble = ''; // why the summary is old, even if heartbeats arrive

const tiles = h('div', { class: 'tile-row' });
const [healthLine, checks] = [h('summary', {}), h('ul', { class: 'checks' })];
const top = h('section', { class: 'summary', 'aria-label': 'This node and its cluster', hidden: true }, tiles, h('details', { class: 'health' }, healthLine, checks));
const stage = h('div', { class: 'stage' });

const app = {
  setOverview(data) {
    overview = data;
    showTop();
  },
};

// oneAtATime returns a function that runs task. While task runs, a call only waits for that run.
function oneAtATime(task) {
  let running = null;
  return () => (running ??= task().finally(() => { running = null; }));
}

let refreshView = null;

function leave() {
  view?.leave();
  place?.leave();
}

function open() {
  leave();
  place = new Place(Object.keys(views));
  view = views[place.view](app, place);
  refreshView = oneAtATime(view.refresh);
  document.title = `${view.title} · Stellar${summary ? ' · ' + printable(summary.node) : ''}`;
  for (const a of document.querySelectorAll('nav.views a')) {
    if (a.hash === `#/${place.view}`) a.setAttribute('aria-current', 'page');
    else a.removeAttribute('aria-current');
  }
  main.dataset.view = place.view;
  overview = null;
  showTop();
  stage.replaceChildren(view.el);
  place.trackScroll();
  if (link.state !== 'denied') refreshView();
}

// healthChip grades this node. On the first screen, it is green only if the whole cluster is known to be healthy.
function healthChip(state) {
  if (state !== 'OK') return chip(state, state === 'ERR' ? 'Error' : 'Warning');
  const isClusterInDoubt = place.view === 'machines' && overview?.state !== 'OK';
  return isClusterInDoubt ? chip('', 'This node') : chip(state, 'Healthy');
}

function showHealth(s) {
  const bad = s.checks.filter((c) => c.state !== 'OK');
  const words = bad.length === 0 ? 'All checks of this node pass' : `${plural(bad.length, 'finding')} on this node: ${bad.map((c) => c.name).join(', ')}`;
  update(healthLine, [healthChip(s.state), h('span', {}, printable(words))]);
  update(checks, s.checks.map((c) => h('li', {}, chip(c.state, c.name), h('div', {}, text(c.problem || c.reason || 'OK'), fix(c.fix)))));
}

// showTop draws the open view's tiles and this node's health.
function showTop() {
  if (!summary) return;
  top.hidden = false;
  update(tiles, [figures(place.view, summary, overview)]);
  showHealth(summary);
}

function setTrouble(words) {
  if (words === trouble) return;
  trouble = words;
  showLink();
}

const summarize = oneAtATime(async () => {
  const overdue = setTimeout(() => setTrouble(NO_ANSWER), MAX_SILENCE);
  try {
    const { data, changed } = await ask('/api/summary');
    answered = Date.now();
    setTrouble('');
    if (!changed && summary) return;
    const first = !summary;
    summary = data;
    $('place').replaceChildren(h('strong', {}, text(data.node)), data.cluster ? h('span', {}, ` in cluster ${printable(data.cluster.slice(0, 8))}`) : h('span', {}, ' in no cluster yet'));
    $('version').textContent = `Stellar ${printable(data.version)}`;
    showTop();
    if (first) document.title = `${view.title} · Stellar · ${printable(data.node)}`;
  } catch (e) {
    if (!(e instanceof Problem)) throw e;
    if (e.denied) denied();
    else if (e.code !== 'denied') setTrouble(['gone', 'timeout'].includes(e.code) ? NO_ANSWER : `The agent reports: ${printable(e.message)}.`);
  } finally {
    clearTimeout(overdue);
  }
});

let timer = null;
let planned = Infinity;
// refresh asks for everything that is seen, now, and plans the next time. A slow view does not delay the summary.
function refresh() {
  clearTimeout(timer);
  planned = Infinity;
  if (document.hidden || link.state === 'gone' || link.state === 'denied') return; // asked again when that ends
  summarize();
  refreshView();
  plan(PERIOD);
}

function plan(after) {
  const at = Date.now() + after;
  if (at >= planned) return;
  planned = at;
  clearTimeout(timer);
  timer = setTimeout(refresh, after);
}

// denied asks for the token.
function denied() {
  if (main.querySelector('form')) return;
  leave();
  const input = h('input', { type: 'password', id: 'token', autocomplete: 'off', required: true });
  const form = h('form', { class: 'card token' }, h('h2', {}, 'This page needs its token'),
    h('p', {}, 'On the node, type ', h('code', {}, 'sudo stellar web'), '. It prints an address to be opened; or type the token here.'),
    hasToken() ? h('p', { class: 'reason', role: 'alert' }, 'Wrong token. Try again.') : null,
    h('label', { class: 'field', for: 'token' }, h('span', {}, 'Token'), input), h('button', { type: 'submit' }, 'Open'));
  form.addEventListener('submit', (e) => {
    e.preventDefault();
    useToken(input.value.trim().replace(/^.*token=/, ''));
    begin();
  });
  main.replaceChildren(form);
  input.focus();
}

function resume() {
  if (link.state === 'denied') return;
  link.start();
  refresh();
}

function begin() {
  main.replaceChildren(top, stage);
  open();
  link.start();
  refresh();
}

const words = { connecting: 'Connecting…', live: 'Live', gone: 'Out of date', denied: 'No access' };
let counting = null;
function showLink() {
  const state = trouble && link.state !== 'denied' ? 'gone' : link.state;
  $('link').dataset.state = state;
  $('link-text').textContent = words[state];
  document.body.classList.toggle('stale', state === 'gone');
  clearInterval(counting);
  const banner = $('banner');
  banner.hidden = state !== 'gone';
  if (state === 'gone') {
    const since = h('span', { 'aria-hidden': 'true' });
    const tick = () => { since.textContent = ` The last update was ${span(Date.now() - answered)} ago.`; };
    tick();
    counting = setInterval(tick, 1000);
    banner.replaceChildren(h('strong', {}, 'This page is out of date.'), ` ${trouble || NO_ANSWER} The page keeps trying.`, since);
  }
}

link.addEventListener('state', () => {
  if (link.state === 'gone') trouble = NO_ANSWER; // until the summary is new again
  showLink();
  if (link.state === 'live') refresh();
  if (link.state === 'denied') denied();
});
link.addEventListener('happened', () => plan(SOON));
document.addEventListener('visibilitychange', () => (document.hidden ? link.stop() : resume()));
window.addEventListener('pagehide', () => link.stop());
window.addEventListener('pageshow', (e) => { if (e.persisted) resume(); });
window.addEventListener('hashchange', (e) => {
  if (takeToken(new URL(e.oldURL).hash)) {
    begin();
    return;
  }
  if (link.state === 'denied') return;
  open();
  main.focus({ preventScroll: true });
});
$('skip').addEventListener('click', (e) => {
  e.preventDefault(); // the address says which view is open
  main.focus();
});

setInterval(grow, 5000);
try {
  sessionStorage.removeItem('stellar-boots'); // all parts are there: see boot.js
} catch { /* storage may be forbidden */ }
takeToken();
showLink();
begin();
