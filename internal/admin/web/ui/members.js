// The table of nodes: their state, their loans, the age of their data, and whether their views
// agree.

import { byId, el, keyed, setIcon, text, attr } from './dom.js';
import { name, shortRate, span } from './format.js';

// state returns a member's severity level and label.
export function state(m) {
  const words = name(m.note ?? (m.live ? 'live' : 'not live'), 200);
  if (m.refused) return { level: 'bad', words };
  if (m.live) return m.note || m.gossip === 'alive' ? { level: m.note ? 'warn' : 'ok', words } : { level: 'warn', words: 'live, but misses pings' };
  return { level: m.gossip === 'left' ? 'idle' : m.listed ? 'bad' : 'warn', words };
}

// Nodes with problems come first, then this node, then the rest by name.
const RANK = { bad: 0, warn: 1, idle: 2, ok: 3 };
function order(a, b) {
  return RANK[trouble(a)] - RANK[trouble(b)] || Number(b.self) - Number(a.self) || (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
}

function trouble(m) {
  const { level } = state(m);
  return level === 'ok' && !m.agrees && !m.self ? 'warn' : level;
}

function view(m) {
  if (m.self) return { level: 'ok', words: 'this view' };
  if (!m.digest) return { level: 'idle', words: 'unknown' };
  if (!m.live) return { level: 'idle', words: 'outdated' };
  return m.agrees ? { level: 'ok', words: 'agrees' } : { level: 'warn', words: 'differs' };
}

// loanWords says how much of a budget a node lends and borrows.
function loanWords(node, { loans, unit } = {}) {
  const sum = (side) => (loans ?? []).reduce((total, l) => total + (l[side] === node ? l.amount : 0), 0);
  return [['lends', sum('from')], ['borrows', sum('to')]].filter(([, amount]) => amount > 0).map(([verb, amount]) => `${verb} ${shortRate(amount, unit)}`).join(', ');
}

// show draws the table, with the loans of a budget if there is one. staleAfter is the age in ms from which
// data counts as old.
export function show(members, staleAfter, budget) {
  attr(byId('members'), 'data-loans', budget?.loans?.length ? '' : null);
  const listed = members.filter((m) => m.listed);
  text(byId('members-sum'), `${listed.filter((m) => m.live).length} of ${listed.length} live`);
  keyed(byId('members').tBodies[0], [...members].sort(order), (m) => m.name,
    () => el('tr', {}, el('th', { scope: 'row' }), el('td', { class: 'state' }, el('div', { class: 'sign' }, el('span'))),
      el('td', { class: 'loans' }), el('td', { class: 'num', 'data-label': 'age' }),
      el('td', { class: 'num', 'data-label': 'RTT' }), el('td', { class: 'view' }, el('div', { class: 'sign' }, el('span'))),
      el('td', { class: 'num', 'data-label': 'weight' }), el('td', { class: 'address' })),
    (tr, m) => update(tr, m, staleAfter, budget));
}

function update(tr, m, staleAfter, budget) {
  const [who, how, loans, age, rtt, seen, weight, address] = tr.children;
  text(who, name(m.name));
  attr(who, 'data-note', m.self ? 'this node' : null);
  attr(tr, 'title', `${m.address ? `${name(m.address)}, ` : ''}weight ${m.weight}, incarnation ${m.incarnation}, row ${m.sequence}`);
  const s = state(m);
  setIcon(how.firstElementChild, s.level);
  text(how.firstElementChild.lastElementChild, s.words);
  text(loans, loanWords(m.name, budget));
  text(age, m.age_ms < 0 ? 'none' : span(m.age_ms));
  attr(age, 'data-level', !m.self && (m.age_ms < 0 || m.age_ms > staleAfter) ? 'warn' : null);
  text(rtt, m.self ? '\u2013' : m.rtt_ms < 0 ? '?' : m.rtt_ms < 10 ? `${m.rtt_ms.toFixed(1)}\u00a0ms` : span(m.rtt_ms));
  const v = view(m);
  const sign = seen.firstElementChild;
  setIcon(sign, v.level);
  text(sign.children[1], v.words);
  text(weight, String(m.weight));
  text(address, m.address ? name(m.address) : '');
}
