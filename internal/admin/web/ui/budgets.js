// The list of budgets: one button each, comparing the limit with the cluster totals. With many budgets it
// shows a page, with a search by name.

import { byId, el, keyed, text, attr } from './dom.js';
import { grouped, name, shortRate } from './format.js';

// page is the query for the budgets that are listed.
export const page = { limit: 24, offset: 0, match: '' };

// listen calls changed whenever page has changed.
export function listen(changed) {
  const turn = (pages) => {
    page.offset = Math.max(0, page.offset + pages * page.limit);
    changed();
  };
  byId('budgets-back').addEventListener('click', () => turn(-1));
  byId('budgets-next').addEventListener('click', () => turn(1));
  let typing;
  byId('budgets-match').addEventListener('input', (e) => {
    clearTimeout(typing);
    typing = setTimeout(() => {
      Object.assign(page, { offset: 0, match: e.target.value.trim() });
      changed();
    }, 200);
  });
}

function showPages({ budgets, matching, offset, listed }) {
  byId('budgets-pages').hidden = budgets <= page.limit && !page.match && !offset;
  text(byId('budgets-range'), listed ? `${grouped(offset + 1)} to ${grouped(offset + listed)} of ${grouped(matching)}` : 'none');
  byId('budgets-back').disabled = offset === 0;
  byId('budgets-next').disabled = offset + listed >= matching;
}

// show draws the list if there are several budgets; choose is called with a name.
export function show({ budgets, summary }, chosen, choose) {
  byId('budget-list').hidden = summary.budgets < 2;
  showPages(summary);
  keyed(byId('budgets'), budgets.slice(0, summary.listed), (b) => b.name,
    (b) => {
      const button = el('button', { type: 'button', class: 'budget' },
        el('span', { class: 'budget-name' }),
        el('span', { class: 'meter', 'aria-hidden': 'true' }, el('span', { class: 'fill' }), el('span', { class: 'mark' })),
        el('span', { class: 'budget-figures muted' }));
      button.addEventListener('click', () => choose(b.name));
      return button;
    },
    (button, b) => {
      // The track is 1.25 limits long, so that usage above the limit is visible.
      const at = (v) => Math.max(0, Math.min(1, v / ((b.adapt?.rate || b.limit) * 1.25 || 1)));
      attr(button, 'aria-pressed', String(b.name === chosen));
      text(button.querySelector('.budget-name'), name(b.title ?? b.name) + (b.shadow ? ' (shadow)' : '') + (b.adapt?.factor < 1 ? ' (lowered)' : ''));
      button.querySelector('.fill').style.width = `${100 * at(b.sum_offered)}%`;
      text(button.querySelector('.budget-figures'), b.blocked ? 'blocked' : `${shortRate(b.sum_offered, b.unit)} arriving, limit ${shortRate(b.adapt?.rate ?? b.limit, b.unit)}`);
    });
}
