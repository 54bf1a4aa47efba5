// The traffic and the most refused keys of each key limit. They are not part of the status, because
// the node has to query all its peers, so they are fetched while the page is visible.

import { byId, el, keyed, segments, text } from './dom.js';
import { grouped, name, names } from './format.js';
import { get } from './stream.js';
import { Plot, TRAFFIC } from './plot.js';
import * as key from './key.js';

const EVERY = 2000; // ms between two fetches

let due = 0;
let timeSpan = 300_000;

const total = (l, result) => (l.recent ?? []).reduce((sum, step) => sum + (step[result] ?? 0), 0);
const counted = (n, word) => `${grouped(n)} ${word}${n === 1 ? '' : 's'}`;

// show is called on every status.
export async function show(status) {
  if (!status.keys) byId('keys-panel').hidden = true;
  if (!status.keys || performance.now() < due) return;
  due = Infinity;
  try {
    key.refresh();
    draw(...await Promise.all([get('v1/keys/refused'), get('v1/keys/traffic')]));
  } catch (error) {
    text(byId('keys-note'), `These figures are old: ${error.message}`);
  } finally {
    due = performance.now() + EVERY;
  }
}

function draw(refused, traffic) {
  const limits = refused.limits.map((l) => ({ ...traffic.limits.find((t) => t.name === l.name), ...l, step: traffic.step_seconds, missing: traffic.missing }));
  byId('keys-panel').hidden = limits.length === 0;
  text(byId('keys-span'), `last ${refused.minutes} minutes, ${counted(Math.min(refused.nodes, traffic.nodes), 'node')}`);
  keyed(byId('keys'), limits, (l) => l.name, createLimit, updateLimit);
  key.offer(limits, refused.floods?.list ?? []);
  const silent = [...new Set([...refused.missing ?? [], ...traffic.missing ?? []])];
  const missing = silent.length ? `No answer from ${names(silent)}, so the figures are too low. ` : '';
  text(byId('keys-note'), `${missing}A key that may be a secret is shown by its fingerprint. Select a key for its details.`);
}

function createLimit() {
  const head = el('tr', {}, el('th', { scope: 'col' }, 'Most refused keys'), el('th', { scope: 'col' }, 'Limit'),
    el('th', { scope: 'col', class: 'num' }, 'Nodes'), el('th', { scope: 'col', class: 'num' }, 'Refusals'));
  const legend = el('ul', { class: 'legend' });
  const host = el('div', { class: 'plot', tabIndex: 0, role: 'group', 'aria-label': 'Plot. Arrow keys move through time.' });
  const box = el('div', {}, el('div', {}, el('h3'), el('p', { class: 'muted' }), el('div', {}, legend, host)),
    el('div', { class: 'scroll', tabIndex: 0 }, el('table', { class: 'plain' }, el('thead', {}, head), el('tbody'))));
  box.plot = Object.assign(new Plot(host, legend, TRAFFIC), { maxHeight: 190, span: timeSpan });
  return box;
}

function updateLimit(box, l) {
  const [title, about, graph] = box.firstElementChild.children;
  const table = box.lastElementChild;
  text(title, name(l.name) + (l.shadow ? ' (shadow)' : ''));
  const waits = total(l, 'queued') ? ` \u00b7 ${counted(total(l, 'queued'), 'request')} had to wait` : '';
  text(about, `${name(l.terms, 400)} \u00b7 ${l.shadow ? 'would have refused' : 'refused'} ${counted(l.refusals, 'request')}${waits}`);
  box.plot.samples.points = (l.recent ?? []).map(({ admitted = 0, refused = 0 }, age) => ({ t: -1000 * age * l.step, admitted: admitted / l.step, refused: refused / l.step, partial: Boolean(l.missing) })).reverse();
  box.plot.gapWords = `Partial: lacks ${names(l.missing ?? [])}`;
  graph.hidden = !total(l, 'admitted') && !total(l, 'refused'); // also for the limits of ratelimit, which have no such figures
  box.plot.draw();
  table.hidden = l.keys.length === 0;
  keyed(table.querySelector('tbody'), l.keys, (k) => k.fingerprint, (k) => createKey(l, k), updateKey);
}

function createKey(l, { fingerprint }) {
  const button = el('button', { type: 'button', class: 'quiet', onclick: () => key.open({ name: l.name, fingerprint }) }, el('code'));
  return el('tr', {}, el('th', { scope: 'row' }, button, el('span', { class: 'muted' })), el('td'), el('td', { class: 'num' }), el('td', { class: 'num' }));
}

function updateKey(tr, k) {
  const [who, ...cells] = tr.children;
  text(who.querySelector('code'), name(k.address || k.fingerprint, 255));
  text(who.lastElementChild, k.empty ? ' no key' : '');
  [k.limit ? name(k.limit) : 'default', grouped(k.nodes), grouped(k.refusals)].forEach((value, i) => { text(cells[i], value); });
}

segments(byId('keys-time'), [['60000', '1 min'], ['300000', '5 min']], String(timeSpan), (value) => {
  timeSpan = Number(value);
  for (const { plot } of byId('keys').children) {
    plot.span = timeSpan;
    plot.draw();
  }
});
