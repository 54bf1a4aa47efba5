// The heaviest tenants and the allowances of the chosen budget. They are not part of the
// status, so they are fetched while the page is visible.

import { byId, el, keyed, segments, text, attr } from './dom.js';
import { grouped, name, names, rate, short, shownUnit } from './format.js';
import { get } from './stream.js';

const EVERY = 1500; // ms between two fetches
const ORDERS = [['use', 'Use'], ['refusals', 'Refusals'], ['cost', 'Cost']];
const STATES = { spent: 'Spent.', waiting: 'Waiting for more nodes.', unsaved: 'This node cannot save.' };

const state = { budget: '', by: 'use', chosen: null, asked: -Infinity, turn: 0, busy: false };

const amount = (n, unit) => (unit === 'B/s' ? `${short(n)}B` : grouped(n) + unit.replace(/\/s$/, ''));
const rateIn = (n, c) => rate(n, shownUnit(c));
// A tenant with a limit of its own is shown in the period of that limit.
const periodOf = (c, t) => (t.limit ? { ...c, period_s: t.limit_period_s } : c);
const label = (t) => name(t.name || t.id || t.tenant, 200);

// show is called on every status.
export function show(status, budget) {
  if (budget !== state.budget || !status.tenants) {
    Object.assign(state, { budget, chosen: null, asked: -Infinity, turn: state.turn + 1 });
    byId('tenants-panel').hidden = true;
  }
  if (status.tenants && !state.busy && performance.now() - state.asked >= EVERY) load();
}

async function load() {
  const turn = ++state.turn;
  const { budget, by, chosen } = state;
  Object.assign(state, { asked: performance.now(), busy: true });
  try {
    const [all, one] = await Promise.all([get('v1/tenants', { budget, by, top: 10 }), chosen && get('v1/tenants', { budget, ...chosen })]);
    if (turn === state.turn) draw(all, one?.classes[0]?.tenants[0]);
  } catch (error) {
    state.chosen = null;
    text(byId('tenants-note'), `These figures are old: ${error.message}`);
  } finally {
    state.busy = false;
  }
}

function draw(all, one) {
  byId('tenants-panel').hidden = all.classes.length + all.allowances.length === 0;
  byId('tenants').hidden = byId('tenants-order').hidden = all.classes.length === 0;
  text(byId('tenants-title'), all.classes.length ? 'Top tenants' : 'Allowances');
  keyed(byId('tenants').tBodies[0], all.classes.flatMap((c) => c.tenants.map((t) => ({ c, t }))), ({ c, t }) => `${c.class} ${t.id}`, createRow, updateRow);
  const lines = one ? [`Tenant ${name(one.name || one.id, 200)}:`, ...one.words] : [];
  keyed(byId('tenants-words'), [...lines.entries()], ([i]) => String(i), () => el('li'), (li, [, words]) => text(li, words));
  keyed(byId('allowances'), all.allowances, (a) => `${a.tenant} ${a.per}`, () => el('label', {}, el('meter'), el('span')), updateAllowance);
  const notes = all.classes.filter((c) => c.part > 0).map((c) => `${name(c.class)} is overloaded: a tenant of weight 1 gets ${rateIn(c.part, c)}.`);
  const bounded = all.classes.filter((c) => c.refusals_only).map((c) => c.class);
  const here = bounded.length === all.classes.length;
  text(byId('tenants-now'), here ? `At ${name(all.node)}, now` : 'Over all nodes, now');
  text(byId('tenants-totals'), here ? `At ${name(all.node)}, so far` : `At ${name(all.node)} in ${all.month}`);
  if (bounded.length) notes.push(`In ${names(bounded)}, only the refusals of ${name(all.node)} are counted by tenant; set tenants.fair for more.`);
  if (all.classes.length && !all.names) notes.push('Set usage.names to see names instead of ids.');
  if (all.names && all.classes.some((c) => c.tenants.some((t) => !t.name))) notes.push('An id stands for a tenant that calls only nodes that do not give its name.');
  text(byId('tenants-note'), notes.join(' '));
}

function createRow({ c, t }) {
  const button = el('button', { type: 'button', class: 'quiet', title: 'Explain' });
  button.addEventListener('click', () => {
    state.chosen = button.getAttribute('aria-pressed') === 'true' ? null : { class: c.class, id: t.id };
    load();
  });
  return el('tr', {}, el('th', { scope: 'row' }, button), el('td'), ...Array.from({ length: 7 }, () => el('td', { class: 'num' })));
}

function updateRow(tr, { c, t }) {
  const [who, ...cells] = tr.children;
  text(who.firstElementChild, label(t));
  attr(who.firstElementChild, 'aria-pressed', String(state.chosen?.id === t.id && state.chosen.class === c.class));
  const its = (n) => rateIn(n, periodOf(c, t));
  const fair = (words) => (c.refusals_only ? '\u2013' : words);
  [name(c.class), fair(its(t.rate)), its(t.refused_rate) + (c.refusals_only ? ' here' : ''), fair(grouped(t.nodes)), fair(grouped(t.weight)), t.blocked ? 'blocked' : t.limit ? its(t.limit) : '\u2013',
    fair(amount(t.total.used, c.unit)), grouped(t.total.refusals)].forEach((value, i) => { text(cells[i], value); });
}

function updateAllowance(row, a) {
  Object.assign(row.firstElementChild, { max: a.amount, high: 0.9 * a.amount, optimum: 0, value: a.used });
  text(row.lastElementChild, `${a.tenant ? label(a) : name(a.budget)}: ${amount(a.used, a.unit)} of ${amount(a.amount, a.unit)} used ${a.per === 'day' ? 'today' : 'this month'} (UTC). ${STATES[a.state] ?? ''}`);
}

segments(byId('tenants-order'), ORDERS, state.by, (by) => { state.by = by; load(); });
