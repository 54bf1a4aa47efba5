// The most refused keys of each key limit. They are not part of the status, because the node has
// to query all its peers, so they are fetched while the page is visible.

import { byId, el, keyed, text } from './dom.js';
import { grouped, name, names } from './format.js';
import { get } from './stream.js';

const EVERY = 2000; // ms between two fetches

let due = 0;

const counted = (n, word) => `${grouped(n)} ${word}${n === 1 ? '' : 's'}`;

// show is called on every status.
export async function show(status) {
  if (!status.keys) byId('keys-panel').hidden = true;
  if (!status.keys || performance.now() < due) return;
  due = Infinity;
  try {
    draw(await get('v1/keys/refused'));
  } catch (error) {
    text(byId('keys-note'), `These figures are old: ${error.message}`);
  } finally {
    due = performance.now() + EVERY;
  }
}

function draw(all) {
  byId('keys-panel').hidden = all.limits.length === 0;
  text(byId('keys-span'), `last ${all.minutes} minutes, ${counted(all.nodes, 'node')}`);
  keyed(byId('keys'), all.limits, (l) => l.name, createLimit, updateLimit);
  const missing = all.missing ? `No answer from ${names(all.missing)}. ` : '';
  text(byId('keys-note'), `${missing}A key that may be a secret is shown by its fingerprint. To look at one or block it, use subak key.`);
}

function createLimit() {
  const head = el('tr', {}, el('th', { scope: 'col' }, 'Key'), el('th', { scope: 'col' }, 'Own limit'),
    el('th', { scope: 'col', class: 'num' }, 'Nodes'), el('th', { scope: 'col', class: 'num' }, 'Refusals'));
  return el('div', {}, el('h3'), el('p', { class: 'muted' }),
    el('div', { class: 'scroll', tabIndex: 0 }, el('table', { class: 'plain' }, el('thead', {}, head), el('tbody'))));
}

function updateLimit(box, l) {
  const [title, about, table] = box.children;
  text(title, name(l.name) + (l.shadow ? ' (shadow)' : ''));
  text(about, `${name(l.limit)} per ${name(l.per)} \u00b7 ${l.shadow ? 'would have refused' : 'refused'} ${counted(l.refusals, 'request')}`);
  table.hidden = l.keys.length === 0;
  keyed(table.querySelector('tbody'), l.keys, (k) => k.fingerprint,
    () => el('tr', {}, el('th', { scope: 'row' }, el('code'), el('span', { class: 'muted' })), el('td'), el('td', { class: 'num' }), el('td', { class: 'num' })), updateKey);
}

function updateKey(tr, k) {
  const [who, ...cells] = tr.children;
  text(who.firstElementChild, name(k.address || k.fingerprint));
  text(who.lastElementChild, k.empty ? ' no key' : '');
  [k.limit ? name(k.limit) : '\u2013', grouped(k.nodes), grouped(k.refusals)].forEach((value, i) => text(cells[i], value));
}
