// The heat map: a table of nodes by classes. Each cell is a button with its
// figure; colour only helps the eye, by lightness within one hue.

import { byId, el, keyed, text, attr, tip } from './dom.js';
import { figure, name, rate, shortRate } from './format.js';

export const METRICS = [['offered', 'Arriving'], ['target', 'Target']];
const NOTES = {
  offered: 'The traffic that arrives at each node, whether it is admitted or refused.',
  target: 'The rate allocated to each class on each node. Shares follow it as loans change.',
};

const TURN = 0.6;

const value = (location, metric, k) => location[metric]?.[k] ?? 0;
const sum = (location, metric) => (location[metric] ?? []).reduce((a, b) => a + b, 0);

// heat maps a figure to 0..1. The scale ends at the limit, so that only a flood is dark.
const heat = (v, limit) => (limit > 0 && v > 0 ? Math.min(1, v / limit) : 0);

// paint sets a cell's colour: pale to strong up to TURN, then strong to deep. The text
// switches between dark and light at TURN, where both are equally legible.
export function paint(node, level) {
  const deep = level > TURN;
  const part = deep ? (level - TURN) / (1 - TURN) : level / TURN;
  node.style.setProperty('--v', `${Math.round(part * 100)}%`);
  attr(node, 'data-deep', deep ? '' : null);
  attr(node, 'data-zero', level === 0 ? '' : null);
}

// Heat draws budget b. choose(node, class) is called on a click.
export class Heat {
  constructor(table, choose) {
    this.table = table;
    this.choose = choose;
    this.metric = 'offered';
    this.order = 'roster';
    this.chosen = null; // 'budget\0node\0class'
    this.head = el('tr');
    this.body = el('tbody');
    this.foot = el('tr', { class: 'total' });
    table.replaceChildren(el('caption', { class: 'hidden' }, 'Figures by node and class; choose a cell for its explanation'),
      el('thead', {}, this.head), this.body, el('tfoot', {}, this.foot));
    table.addEventListener('keydown', (e) => this.key(e));
  }

  draw(b, self) {
    const classes = (b.classes ?? []).map((c) => c.name);
    const cells = [...(b.cells ?? [])];
    if (this.order === 'high') cells.sort((x, y) => sum(y, this.metric) - sum(x, this.metric));
    const max = b.limit;
    attr(this.table, 'data-metric', this.metric);
    this.drawHead(b, classes);
    keyed(this.body, cells, (c) => c.node, () => el('tr', {}, el('th', { scope: 'row' }, el('span', { class: 'where' }))),
      (tr, c) => this.drawRow(tr, c, b, classes, max, self));
    this.drawFoot(b, classes, cells);
    this.drawLegend(max, b.unit);
    text(byId('heat-note'), cells.length ? NOTES[this.metric] : 'No node is known yet.');
  }

  drawHead(b, classes) {
    keyed(this.head, ['\0where', ...classes, '\0total'], (c) => c, (c) => el('th', { scope: 'col', class: c === '\0where' ? '' : 'num' }),
      (th, c) => {
        const label = c === '\0where' ? 'Node' : c === '\0total' ? 'All' : name(c);
        text(th, label);
        const k = classes.indexOf(c);
        attr(th, 'title', k >= 0 ? `${label}: reservation ${rate(b.classes[k].reservation, b.unit)}, priority ${k + 1} of ${classes.length}` : null);
      });
  }

  drawRow(tr, c, b, classes, max, self) {
    attr(tr, 'data-live', String(c.live));
    attr(tr, 'data-self', c.node === self ? '' : null);
    const where = tr.firstElementChild.firstElementChild;
    text(where, name(c.node));
    attr(where, 'data-note', c.node === self ? 'this node' : c.live ? null : 'not live');
    attr(tr.firstElementChild, 'title', `${name(c.node)}: enforces ${rate(c.share, b.unit)}, base in force ${rate(c.ceiling, b.unit)}`);
    const items = [...classes.map((cls, k) => ({ cls, k })), { cls: '\0total', k: -1 }];
    this.rowCells(tr, items, c, b, max);
  }

  // rowCells keeps the row's data cells in step with the classes.
  rowCells(tr, items, c, b, max) {
    while (tr.children.length > items.length + 1) tr.lastElementChild.remove();
    items.forEach(({ cls, k }, i) => {
      let td = tr.children[i + 1];
      if (!td || td.dataset.cls !== cls) {
        const fresh = k < 0 ? el('td', { class: 'num sum' }) : this.cell(c.node, cls);
        fresh.dataset.cls = cls;
        if (td) td.replaceWith(fresh);
        else tr.append(fresh);
        td = fresh;
      }
      if (k < 0) {
        text(td, figure(sum(c, this.metric), b.unit));
        return;
      }
      const button = td.firstElementChild;
      const v = value(c, this.metric, k);
      text(button, figure(v, b.unit));
      paint(button, heat(v, max));
      attr(button, 'aria-pressed', String(this.chosen === `${b.name}\0${c.node}\0${cls}`));
      button.lines = this.lines(c, cls, k, b);
      attr(button, 'aria-label', button.lines.join(', '));
    });
  }

  cell(node, cls) {
    const button = el('button', { type: 'button', class: 'cell', tabIndex: -1 });
    const show = () => {
      const r = button.getBoundingClientRect();
      tip(button.lines, r.left + r.width / 2, r.top);
    };
    button.addEventListener('click', () => this.choose(node, cls));
    button.addEventListener('pointerenter', show);
    button.addEventListener('pointerleave', () => tip(null));
    button.addEventListener('focus', () => { if (button.matches(':focus-visible')) show(); });
    button.addEventListener('blur', () => tip(null));
    return el('td', {}, button);
  }

  lines(c, cls, k, b) {
    return [`${name(c.node)} / ${name(cls)}${c.live ? '' : ' (not live)'}`,
      ...METRICS.map(([m, label]) => `${label}: ${rate(value(c, m, k), b.unit)}`)];
  }

  drawFoot(b, classes, cells) {
    const total = (k) => cells.reduce((t, c) => t + (k < 0 ? sum(c, this.metric) : value(c, this.metric, k)), 0);
    const items = [['\0where', 'All'], ...classes.map((c, k) => [c, figure(total(k), b.unit)]), ['\0total', figure(total(-1), b.unit)]];
    keyed(this.foot, items, (i) => i[0], (i) => (i[0] === '\0where' ? el('th', { scope: 'row' }) : el('td', { class: 'num' })), (td, i) => text(td, i[1]));
    // One cell is in the tab order; arrows move from there.
    const buttons = this.body.querySelectorAll('.cell');
    if (buttons.length && !this.body.querySelector('.cell[tabindex="0"]')) buttons[0].tabIndex = 0;
  }

  // drawLegend labels the scale at its start, middle and end.
  drawLegend(max, unit) {
    const legend = byId('heat-legend');
    if (!legend.firstChild) {
      legend.append(el('span', { class: 'scale' }), el('span', { class: 'scale-labels' }, el('span'), el('span'), el('span')));
    }
    attr(legend, 'data-metric', this.metric);
    const labels = legend.lastElementChild.children;
    text(labels[0], '0');
    text(labels[1], max > 0 ? figure(max / 2, unit) : '');
    text(labels[2], max > 0 ? shortRate(max, unit) : '');
  }

  key(event) {
    const button = event.target.closest('.cell');
    const move = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] }[event.key];
    if (!button || !move) return;
    event.preventDefault();
    const row = button.closest('tr');
    const rows = [...this.body.children];
    const next = rows[rows.indexOf(row) + move[0]]?.children[button.parentElement.cellIndex + move[1]]?.querySelector('.cell');
    if (!next) return;
    button.tabIndex = -1;
    next.tabIndex = 0;
    next.focus();
  }
}
