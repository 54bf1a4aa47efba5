// This node: what it enforces for the chosen budget, and its health.

import { byId, el, keyed, text, attr } from './dom.js';
import { figure, grouped, name, rate, span } from './format.js';

// show draws the panel for budget b (which may be missing) of the status.
export function show(status, b) {
  showShare(b);
  byId('node-share').hidden = !status.summary.budgets;
  byId('node-classes').parentElement.hidden = !status.summary.budgets;
  showClasses(b);
  const epoch = status.epoch ?? {};
  const facts = [
    ['Ready', `${status.ready ? 'yes' : 'no'}: ${name(status.reason, 600)}`],
    ...(b?.takeover?.words ? [['Takeover', name(b.takeover.words.join('; '), 600)]] : []),
    ...(b?.adapt?.seen ? [['Origin', name(b.adapt.seen, 600)]] : []),
    ['Config epoch', status.provisional ? 'not known yet'
      : `${epoch.version ?? '?'} (${epoch.active ? 'in force' : epoch.acked ? 'acknowledged, not in force yet' : 'not acknowledged'})`],
    ['Change', status.change ? name(status.change, 300) : 'none in progress'],
    ['Config file, as last loaded', status.reload?.problems ? 'not in force, see above' : differs([...status.file_differs ?? [], ...(status.overridden ?? []).map((limit) => `${limit} (set by subak limit)`)])],
    ...(status.pins ?? []).map((pin) => [`Pinned: ${name(pin.name)} at ${name(pin.value)}`, pinned(pin, status.time)]),
    ['Peers', { joined: 'joined', alone: 'configured as a single node', 'never-joined': 'never joined', 'lost-peers': 'lost all peers' }[status.join] ?? name(status.join)],
    ['Start confirmed', status.proved ? 'yes' : 'not yet'],
    ['Quarantine', status.quarantine_seconds > 0 ? `${span(status.quarantine_seconds * 1000)} left` : 'over'],
    ['Tick / loan term', `${span(status.tick_ms)} / ${span(status.term_ms)}`],
    ['Uptime', span(status.uptime_seconds * 1000)],
    ['Gossip', name(status.dropped_words?.join('; ') ?? 'no message dropped', 600)],
  ];
  keyed(byId('node-facts'), facts, (f) => f[0], (f) => el('div', {}, el('dt', {}, f[0]), el('dd')), (div, f) => text(div.lastElementChild, f[1]));
}

// differs describes how this node's file differs from the cluster's configuration.
function differs(words) {
  if (!words.length) return 'matches the cluster';
  return `differs from the cluster: ${name(words.slice(0, 3).join('; '), 300)}${words.length > 3 ? `; and ${words.length - 3} more` : ''}`;
}

// pinned gives a pin's age and the command that ends it.
function pinned(pin, now) {
  const age = span(Math.max(Date.parse(now) - Date.parse(pin.time), 0));
  const deployed = pin.deployed ? `${name(pin.deployed)} is deployed` : 'the limit does not exist now';
  return `for ${age} (${deployed}); to end that: ${name(pin.unpin, 120)}`;
}

// showShare shows the share as base - lent + borrowed.
function showShare(b) {
  const host = byId('node-share');
  if (!host.firstChild) host.append(el('p', { class: 'big' }, el('strong'), el('span', { class: 'muted' })), el('p', { class: 'muted sumline' }));
  const [big, sums] = host.children;
  text(big.firstElementChild, b ? rate(b.share, b.unit) : 'no budget');
  text(big.lastElementChild, b ? ` is this node's share of the ${rate(b.limit, b.unit)} of ${name(b.title ?? b.name)}${b.shadow ? ' (shadow: nothing is refused)' : ''}` : '');
  text(sums, b ? `${b.shed_to ? 'lowered from ' : ''}${figure(b.ceiling, b.unit)} base in force \u2212 ${figure(b.lent, b.unit)} lent + ${figure(b.borrowed, b.unit)} borrowed` +
    (b.ceiling < b.base * 0.999 ? `; configured base ${figure(b.base, b.unit)}` : '') : '');
}

const COLUMNS = [
  ['Class', (c) => name(c.name)], ['Arriving', (c, unit) => figure(c.admitted_rate + c.refused_rate, unit)], ['Share', (c, unit) => figure(c.share, unit)],
];

function showClasses(b) {
  const head = byId('node-classes-head');
  if (!head.firstChild) head.append(el('tr', {}, ...COLUMNS.map(([label], i) => el('th', { scope: 'col', class: i ? 'num' : '' }, label))));
  keyed(byId('node-classes'), b?.classes ?? [], (c) => c.name,
    () => el('tr', {}, el('th', { scope: 'row' }), ...COLUMNS.slice(1).map(() => el('td', { class: 'num' }))),
    (tr, c) => {
      COLUMNS.forEach(([, show], i) => { text(tr.children[i], show(c, b.unit)); });
      attr(tr, 'title', `offered ${grouped(c.offered_total)}, admitted ${grouped(c.admitted_total)} (${grouped(c.borrowed_total)} on another class's unused tokens), refused ${grouped(c.refused_total)}`);
    });
}
