// Steering: each listener's backends, and the flow of requests from the nodes to them.

import { attr, byId, el, keyed, setIcon, text } from './dom.js';
import { name, rate, span } from './format.js';
import { diagram } from './flow.js';
import { get } from './stream.js';

const EVERY = 1000; // ms between two requests; the event stream leaves out the flows
const THIN = 0.01; // fraction of a node's requests; less traffic only probes a route
const COLUMNS = ['Load', 'Capacity', 'Used', 'Price', 'Latency from here', 'Weight here'];
const WORDS = { from: 'nodes', to: 'backends', verb: 'sends', signs: ['', ''] };

let due = 0;

const percent = (x) => `${Math.round(100 * x)}\u00a0%`;
const time = (ms) => (ms < 0 ? '\u2013' : span(ms));

// show draws one panel for each steered listener.
export async function show(status) {
  byId('steering').hidden = !status.steering;
  if (!status.steering || performance.now() < due) return;
  due = Infinity;
  const view = await get('v1/steering').catch(() => null); // app.js already reports a lost connection
  due = performance.now() + EVERY;
  if (!view) return;
  // A new panel joins the page first, because the diagram needs its width.
  const host = byId('steering');
  keyed(host, view.listeners, (l) => l.name, () => host.appendChild(panel()), update);
}

function panel() {
  const head = el('tr', {}, el('th', { scope: 'col' }, 'Backend'), ...COLUMNS.map((c) => el('th', { scope: 'col', class: 'num' }, c)));
  return el('section', { class: 'panel' },
    el('div', {},
      el('div', { class: 'head' }, el('h2'), el('p', { class: 'muted' })),
      el('div', { class: 'scroll', tabIndex: 0 }, el('table', { class: 'plain' }, el('thead', {}, head), el('tbody'))),
      el('p', { class: 'muted note' })),
    el('div', { class: 'flow' }));
}

function update(section, l) {
  text(section.querySelector('h2'), `${name(l.name)}: backends`);
  text(section.querySelector('.head p'), `steered by ${name(l.method)} \u00b7 can take ${rate(l.admissible, '/s')}`);
  text(section.querySelector('.note'), 'A price is the delay that one more request adds to all requests at a backend. ' +
    `Nodes prefer the lowest latency plus price. The routes in use here are within ${time(l.spread_ms)} of the lowest.` +
    (l.reachable < 1 ? ` ${percent(1 - l.reachable)} of each backend is reserved for nodes that are not live.` : ''));
  keyed(section.querySelector('tbody'), l.backends, (b) => b.name,
    () => el('tr', {}, el('th', { scope: 'row' }, el('div', { class: 'sign' }, el('span'))), ...COLUMNS.map(() => el('td', { class: 'num' }))), row);

  const flows = l.nodes.flatMap((n) => {
    const sum = n.load.reduce((a, b) => a + b, 0);
    return n.load.map((amount, j) => ({ from: n.name, to: l.backends[j].name, amount })).filter((f) => f.amount > THIN * sum);
  });
  const host = section.querySelector('.flow');
  if (flows.length) diagram(host, flows, '/s', { ...WORDS, summary: 'Requests from nodes to backends. subak explain lists them.' });
  else host.replaceChildren(el('p', { class: 'empty muted' }, 'No requests now.'));
}

function row(tr, b) {
  const sign = tr.querySelector('.sign');
  setIcon(sign, !b.up ? 'bad' : b.problem ? 'warn' : 'ok');
  text(sign.lastElementChild, name(b.name) + (b.up ? '' : ' (down)'));
  attr(tr, 'title', b.problem ? name(b.problem, 400) : null);
  [rate(b.load, '/s'), rate(b.capacity, '/s'), (b.reports ? 'reports ' : '') + percent(b.utilization), time(b.price_ms), time(b.latency_ms), percent(b.weight)]
    .forEach((value, i) => { text(tr.children[i + 1], value); });
}
