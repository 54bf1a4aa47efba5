// The first screen: the node's overview of the whole cluster (an api.Overview). The node has judged
// and worded everything, so this file only draws.

import { attr, byId, el, keyed, setIcon, text } from './dom.js';
import { name, shownUnit } from './format.js';
import { get } from './stream.js';
import { Plot, TRAFFIC } from './plot.js';
import * as key from './key.js';

const EVERY = 2000; // ms between two fetches
const EVERY_HIDDEN = 10_000; // the same in a hidden tab, which shows only its title
const LONGEST = 2000; // maximum characters of one text

const chart = new Plot(byId('chart'), byId('chart-legend'), [{ key: 'limit', label: 'Limit' }, ...TRAFFIC, { key: 'offered', label: 'Arriving', unbounded: true }]);
chart.maxHeight = 0;
let past = { id: '', points: [] }; // the complete samples of the chart so far, with their performance.now()
let current; // the newest overview
let failure = ''; // why it is old
let fetched = -Infinity; // performance.now() of the last response, or Infinity during a fetch
let version = 0; // incremented when a response in flight becomes outdated

const words = (s) => (s ? name(s, LONGEST) : '');

// charted returns the budget that the chart shows, or ''.
export const charted = () => (current?.chart?.kind === 'budget' ? current.chart.name : '');

// load fetches the overview, with the chart of a budget, or for '' of the limit that refuses most.
// It keeps the previous figures if it fails.
export async function load(budget) {
  const mine = ++version;
  fetched = Infinity;
  try {
    const fresh = await get('v1/overview', { chart: budget });
    if (mine !== version) return;
    [current, failure] = [fresh, ''];
    chart.samples.points = fresh.chart ? samplesOf(fresh.chart) : [];
  } catch (error) {
    if (mine === version) failure = error.message;
  }
  if (mine === version) fetched = performance.now();
}

export const isDue = () => performance.now() >= fetched + (document.hidden ? EVERY_HIDDEN : EVERY);

// show draws the newest overview, and returns its level. lost is set if the connection is lost, and
// lastNews is then what has happened since that overview, if it is known.
export function show(lost, lastNews) {
  const old = lost || failure;
  const level = old || !current ? 'idle' : current.level;
  const headline = byId('headline');
  setIcon(headline, level);
  attr(headline, 'data-level', level);
  text(headline.lastElementChild, current ? (old ? 'Last known: ' : '') + (lastNews || words(current.headline)) : `No overview: ${failure}`);
  // A screen reader announces this, so it has no figures that keep changing.
  text(byId('say'), { ok: 'No trouble', warn: 'Warning', bad: 'Trouble', idle: 'The figures are old' }[level]);
  if (!current) return level;
  text(byId('totals'), words(current.totals));
  keyed(byId('limits'), current.limits ?? [], (l) => l.name, (l) => el('li', {}, el('strong', {}, words(l.name)), ' ', el('span')), (li, l) => text(li.lastElementChild, words(l.value)));
  showProblems(current.problems);
  showRefusals(current);
  showChange(current.change);
  showChart(current.chart, current.refusals.some((r) => r.level !== 'ok'));
  return level;
}

const remedy = () => el('p', { class: 'remedy' }, el('span'), ' ', el('code'));

function showRemedy(host, { advice, command }) {
  const [said, typed] = host.querySelector('.remedy').children;
  text(said, words(advice));
  text(typed, command ? name(command, Infinity) : ''); // a part of a command would do something else
}

function showProblems(problems) {
  keyed(byId('problems'), problems.map((p, i) => ({ ...p, i })), (p) => p.i,
    () => el('li', { class: 'tile' }, el('div', {}, el('strong'), remedy())),
    (li, p) => {
      setIcon(li, p.level);
      attr(li, 'data-level', p.level);
      text(li.querySelector('strong'), words(p.words));
      showRemedy(li, p);
    });
}

const explanation = (r) => r && [r.why, r.advice, r.command].join('\0');

// showRefusals gives each refusal a row, and a second one for the explanation unless the next shares it.
function showRefusals({ refusals, omitted }) {
  byId('refusals-panel').hidden = !refusals.length;
  text(byId('refusals-omitted'), words(omitted));
  const rows = refusals.map((r, i) => ({ ...r, explained: explanation(r) !== explanation(refusals[i + 1]) }));
  const table = byId('refusals');
  keyed(table, [null, ...rows], (r) => (r ? [r.kind, r.name, r.class, r.fingerprint, r.unit, r.shadow].join('\0') : ''),
    (r) => (r ? createRefusal(r) : table.tHead), (body, r) => r && updateRefusal(body, r));
}

function createRefusal({ name: limit, fingerprint }) {
  const who = fingerprint ? el('button', { type: 'button', class: 'link', onclick: () => key.open({ name: limit, fingerprint }) }) : el('span');
  return el('tbody', {},
    el('tr', {}, el('td', { class: 'num' }), el('th', { scope: 'row' }, who), el('td'), el('td')),
    el('tr', { class: 'why' }, el('td', { colSpan: 4 }, el('p'), remedy())));
}

function updateRefusal(body, r) {
  const [figures, why] = body.rows;
  const [rate, who, where, limit] = figures.cells;
  attr(rate, 'data-level', r.level === 'ok' ? null : 'hot');
  text(rate, r.rate);
  text(who.firstElementChild, words(r.who));
  text(where, words(r.where));
  text(limit, words(r.limit));
  why.hidden = !r.explained;
  text(why.querySelector('p'), words(r.why));
  showRemedy(why, r);
}

function showChange(change) {
  const tile = byId('change');
  tile.hidden = !change;
  if (!change) return;
  setIcon(tile, 'warn');
  text(tile.querySelector('strong'), `Changed ${words(change.words)}`);
  showRemedy(tile, change);
}

// samplesOf returns a chart's samples, oldest first. Where the chart lacks the past of a node, it takes
// the samples that this page has received while that node ran, and marks the others as partial.
function samplesOf(c) {
  const [id, now, step] = [`${c.kind} ${c.name}`, performance.now(), 1000 * c.step_seconds];
  const earlier = past.id === id ? past.points : [];
  const points = c.admitted.map((admitted, age) => {
    const point = { t: -age * step, at: now - age * step, admitted, refused: c.refused[age], limit: c.limit?.[age], offered: c.offered?.[age] };
    if (age < (c.gap?.age ?? Infinity)) return point;
    const seen = earlier.find((p) => Math.abs(p.at - point.at) <= step / 2);
    return seen ? { ...seen, t: point.t, offered: c.offered && seen.admitted + seen.refused } : { ...point, partial: true };
  }).reverse();
  past = { id, points: points.filter((p) => !p.partial) };
  return points;
}

function showChart(c, trouble) {
  const panel = byId('chart-panel');
  panel.hidden = !c?.admitted.length || (chart.lacks('admitted', 'refused') && !c.gap);
  if (panel.hidden) return;
  attr(panel, 'data-calm', trouble ? null : '');
  text(byId('chart-title'), words(c.title));
  for (const series of ['limit', 'offered']) byId('chart-legend').querySelector(`.series-${series}`).hidden = !c[series];
  chart.unit = shownUnit(c);
  chart.gapWords = words(c.gap?.words);
  chart.span = 60_000 * Math.max(1, Math.ceil((c.admitted.length * c.step_seconds) / 60));
  chart.draw();
}
