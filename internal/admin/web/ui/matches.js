// How many of the cluster's recent requests each key limit and rule has matched (an api.Matches). The
// node has to query all its peers, so one page is fetched while the dashboard is visible.

import { byId, el, keyed, text } from './dom.js';
import { grouped, name } from './format.js';
import { get } from './stream.js';

const EVERY = 4000; // ms between two fetches
const LONGEST = 400; // maximum characters of one text

/** @typedef {{label: string, match: string, requests: number, partial?: boolean}} Row */
/** @typedef {{title: string, rows: Row[], notes?: string[], more?: number, next?: string}} Page */

/** @type {string[]} */
const starts = ['']; // the parameter after of each page, up to the one that is shown
let next = '';
let due = 0; // performance.now() of the next fetch
let version = 0; // incremented when a response in flight becomes outdated

// show is called on every status.
export async function show() {
  if (!document.hidden && performance.now() >= due) await load();
}

async function load() {
  const mine = ++version;
  due = Infinity;
  try {
    const page = await get('v1/matches', { after: starts.at(-1) });
    if (mine === version) draw(page);
  } catch (error) {
    if (mine === version) text(byId('matches-note'), `These figures are old: ${error.message}`);
  }
  if (mine === version) due = performance.now() + EVERY;
}

/** @param {Page} page */
function draw({ title, rows, notes = [], more = 0, next: following = '' }) {
  next = following;
  byId('matches-panel').hidden = rows.length + notes.length === 0 && starts.length === 1;
  text(byId('matches-title'), name(title, LONGEST));
  text(byId('matches-note'), notes.map((note) => name(note, LONGEST)).join(' '));
  byId('matches-pages').hidden = !next && starts.length === 1;
  text(byId('matches-more'), more ? `${grouped(more)} more` : '');
  byId('matches-back').disabled = starts.length === 1;
  byId('matches-next').disabled = !next;
  keyed(byId('matches').tBodies[0], rows, (r) => `${r.label}\0${r.match}\0${r.class}`,
    (r) => el('tr', {}, el('td', { class: 'num' }), el('th', { scope: 'row' }, name(r.label, LONGEST)), el('td', {}, name(r.class ? `class ${r.class}: ${r.match}` : r.match, LONGEST))),
    (tr, r) => text(tr.cells[0], grouped(r.requests) + (r.partial ? '+' : '')));
}

byId('matches-back').addEventListener('click', () => {
  if (starts.length > 1) starts.pop();
  load();
});

byId('matches-next').addEventListener('click', () => {
  if (next !== starts.at(-1)) starts.push(next);
  load();
});
