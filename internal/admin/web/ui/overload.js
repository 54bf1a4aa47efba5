// A panel for what the cluster refuses most, either budgets or keys: a list, and one entry's rates
// by class and by node. It draws an api.Overload.

import { attr, el, keyed, text } from './dom.js';
import { grouped, name, names, percent, rate, shownUnit } from './format.js';

const LONGEST_HOST = 255;
const SLIGHT = 0.01; // a smaller refused part comes from rounding, not from overload
const CLEARLY_WORSE = 2;

const offered = (r) => r.admitted + r.refused;
const refusedPart = (r) => r.refused / offered(r) || 0;
const overloaded = (r) => refusedPart(r) > SLIGHT;
const weight = (o) => (o.fingerprint ? o.refused : o.refused / (o.limit || 1));

export const idOf = (o) => o.fingerprint ?? o.name;
export const titleOf = (o, most = LONGEST_HOST) => name(o.title || idOf(o), most);

// significant returns the entries of which some class is overloaded.
export const significant = (overload) => (overload?.list ?? []).filter((o) => o.classes.some(overloaded));

// follow returns the id to show to an operator who has chosen nothing. It stays with the shown entry
// unless another is clearly worse, so that the page does not alternate between two floods.
export function follow(list, shown) {
  const current = list.find((o) => idOf(o) === shown);
  return !list.length || (current && CLEARLY_WORSE * weight(current) >= weight(list[0])) ? shown : idOf(list[0]);
}

// classWords says what the class with the highest priority gets, and the first overloaded class.
export function classWords(o) {
  if (o.refusals_only) return '';
  const shown = new Set([o.classes.find(offered), o.classes.find(overloaded)]);
  const result = (c) => (c.refused ? `${percent(refusedPart(c))} ${o.shadow ? 'would be refused' : 'refused'}` : 'all served');
  return [...shown].filter(Boolean).map((c) => (o.classes.length > 1 ? `${name(c.name)}: ` : '') + result(c)).join(', ');
}

// rateWords compares what passes with the limit.
export function rateWords(o) {
  const of = (n) => rate(n, shownUnit(o));
  const admitted = o.refusals_only ? '' : `${of(o.shadow ? offered(o) : o.admitted)} admitted`;
  const limit = o.blocked ? 'blocked' : o.limit ? `limit ${of(o.limit)}` : '';
  return [[admitted, limit].filter(Boolean).join(', '), `${of(o.refused)} ${o.shadow ? 'would be refused (shadow)' : 'refused'}`].filter(Boolean).join('; ');
}

function table(first) {
  const head = [first, 'Admitted', 'Refused', 'Part refused'].map((label, i) => el('th', { scope: 'col', class: i ? 'num' : '' }, label));
  return el('div', { class: 'scroll', tabIndex: 0 }, el('table', { class: 'plain' }, el('thead', {}, el('tr', {}, ...head)), el('tbody')));
}

function createRow() {
  const bar = el('span', { class: 'split', 'aria-hidden': 'true' }, el('span'), el('span'));
  return el('tr', {}, el('th', { scope: 'row' }, el('span'), bar), ...[0, 1, 2].map(() => el('td', { class: 'num' })));
}

// drawRows gives each row a bar of its admitted and refused rates. whole is the length of a full bar.
function drawRows(host, o, rows, whole) {
  keyed(host.querySelector('tbody'), rows, (r) => r.name, createRow, (tr, r) => {
    const [label, bar] = tr.firstElementChild.children;
    text(label, name(r.name));
    [r.admitted, r.refused].forEach((n, i) => { bar.children[i].style.width = `${(100 * n) / (whole(r) || 1)}%`; });
    const known = !o.refusals_only;
    const cells = [known && rate(r.admitted, shownUnit(o)), rate(r.refused, shownUnit(o)), known && offered(r) && percent(refusedPart(r))];
    cells.forEach((value, i) => { text(tr.children[i + 1], value || '\u2013'); });
    attr(tr.lastElementChild, 'data-level', known && overloaded(r) ? 'hot' : null);
    attr(tr, 'title', known && r.classes?.length > 1 ? classWords({ ...o, classes: r.classes }) : null);
  });
}

// Panel draws into a section that has a .head. choose is called with an id. If inspect is given, a
// button calls it with the shown entry.
export class Panel {
  constructor(section, choose, inspect) {
    this.section = section;
    this.choose = choose;
    this.period = el('p', { class: 'muted' });
    this.missing = el('p', { class: 'error', role: 'status' });
    this.list = el('div', { class: 'budgets', role: 'group' });
    this.title = el('h3');
    this.rates = el('p');
    this.inspect = el('button', { type: 'button', class: 'quiet', onclick: () => inspect(this.entry) }, 'Show or change its limit');
    this.classes = table('Class');
    this.nodes = table('Node');
    this.more = this.nodes.appendChild(el('p', { class: 'muted note' }));
    this.detail = el('div', { class: 'detail' }, el('div', { class: 'head' }, el('div', {}, this.title, this.rates), inspect && this.inspect), this.classes, this.nodes);
    section.querySelector('.head').append(this.period);
    section.append(this.missing, this.detail, this.list);
  }

  // draw lists the significant entries, and shows the one with the id chosen. If that has no
  // refusals, it says so under the title absent; without absent, it shows only the list.
  draw(overload, chosen, absent) {
    const list = significant(overload);
    this.entry = overload?.list.find((o) => idOf(o) === chosen);
    this.section.hidden = !list.length && !absent;
    if (this.section.hidden) return;
    text(this.period, `average of up to ${overload.seconds}\u00a0s, at ${grouped(overload.nodes)} node${overload.nodes === 1 ? '' : 's'}`);
    text(this.missing, overload.problem ? `These figures are old: ${overload.problem}`
      : overload.missing ? `No answer from ${names(overload.missing)} (unreachable, or of an older release), so the figures may be too low.` : '');
    this.list.hidden = list.every((o) => o === this.entry);
    keyed(this.list, list, idOf, (o) => this.createButton(idOf(o)), (button, o) => {
      attr(button, 'aria-pressed', String(o === this.entry));
      attr(button, 'title', titleOf(o));
      [titleOf(o), `${rate(o.refused, shownUnit(o))} ${o.shadow ? 'over' : 'refused'}`, classWords(o)].forEach((words, i) => { text(button.children[i], words); });
    });
    this.drawDetail(this.entry, absent);
  }

  createButton(id) {
    return el('button', { type: 'button', class: 'budget', onclick: () => this.choose(id) },
      el('span', { class: 'budget-name' }), el('span', { class: 'budget-figures' }), el('span', { class: 'budget-figures muted' }));
  }

  drawDetail(o, absent) {
    this.detail.hidden = !o && !absent;
    this.inspect.hidden = this.nodes.hidden = !o;
    this.classes.hidden = !o || Boolean(o.refusals_only);
    text(this.title, o ? titleOf(o) : absent ?? '');
    text(this.rates, o ? `${o.fingerprint ? `Key limit ${name(o.name)}: ` : ''}${rateWords(o)}` : 'It is no longer among the most refused.');
    if (!o) return;
    const busiest = Math.max(...o.nodes.map(offered));
    drawRows(this.classes, o, o.classes, offered);
    drawRows(this.nodes, o, o.nodes, () => busiest);
    text(this.more, o.more_nodes ? `and ${grouped(o.more_nodes)} more nodes` : '');
  }
}
