// The dashboard: keeps one event stream open and redraws on every event.

import { byId, keepFocus, segments, text, attr } from './dom.js';
import { name, rate, shownUnit, span } from './format.js';
import { Stream, Refused, get, post, token } from './stream.js';
import * as overview from './overview.js';
import * as budgets from './budgets.js';
import * as flow from './flow.js';
import * as matches from './matches.js';
import * as members from './members.js';
import * as node from './node.js';
import * as tenants from './tenants.js';
import * as key from './key.js';
import * as keys from './keys.js';
import * as steering from './steering.js';
import { Plot } from './plot.js';
import { Heat, METRICS } from './heat.js';
import { Explain } from './explain.js';

const STALE = 2500; // ms without data after which the page is marked as stale

const state = {
  status: null,
  budget: '', // name of the selected budget
  chosen: false, // whether the operator has chosen it, which also keeps it in the chart
  lastData: 0, // performance.now() of the newest data
  problem: '', // why the stream is down
  stopping: false, // whether the node has ended the stream because it is stopping
  lost: false, // whether the page shows that the connection is lost
};

const plot = new Plot(byId('plot'), byId('plot-legend'));
const explain = new Explain(() => { heat.chosen = null; render(); });
const heat = new Heat(byId('heat'), (where, cls) => {
  heat.chosen = `${state.budget}\0${where}\0${cls}`;
  render();
  explain.open(current(), cls, where);
});

const stream = new Stream({
  status(status, millis) {
    keep(status);
    state.lastData = performance.now();
    state.problem = '';
    state.stopping = false;
    const b = current();
    if (b) plot.samples.add({ t: millis, limit: b.limit, share: b.sum_share, offered: b.sum_offered });
    render();
    if (overview.isDue()) refreshOverview();
  },
  history(h) {
    if (h.budget === state.budget) plot.samples.load(h);
  },
  stopping: () => { state.stopping = true; },
  down(error) {
    state.problem = error.message;
    showLink();
  },
  refused: () => askToken(token.get() ? 'That token is no longer accepted.' : ''),
});

// keep stores a status, converting each budget's unit to its display form.
function keep(status) {
  for (const b of status.budgets ?? []) b.unit = shownUnit(b);
  state.status = status;
}

const current = () => state.status?.budgets?.find((b) => b.name === state.budget);

// choose switches to the operator's choice, which the URL stores.
function choose(budget) {
  state.chosen = true;
  history.replaceState(null, '', `#${new URLSearchParams({ budget })}`);
  explain.close();
  select(budget);
  refreshOverview();
}

function select(budget) {
  if (budget !== state.budget) plot.samples.points = [];
  state.budget = budget;
  follow();
}

const follow = () => stream.open({ ...budgets.page, budget: state.budget });

// refreshOverview turns the loans and the details to the budget in the chart. An open explanation stays.
async function refreshOverview() {
  await overview.load(state.chosen ? state.budget : '');
  if (!state.status) return;
  showOverview();
  const charted = overview.charted();
  if (charted && charted !== state.budget && !state.chosen) select(charted);
}

// start fetches the status once, to find out which budget to show and whether a token is
// needed.
async function start() {
  const wanted = (new URLSearchParams(location.hash.slice(1)).get('budget') ?? '').slice(0, 256);
  let first;
  try {
    keep(await get('v1/status', { ...budgets.page, budget: wanted }));
    showRole((await get('v1/access')).role);
    state.chosen = Boolean(state.status.budgets?.some((b) => b.name === wanted));
    await overview.load(state.chosen ? wanted : '');
    first = state.chosen ? wanted : overview.charted() || (state.status.budgets?.[0]?.name ?? '');
  } catch (error) {
    if (error instanceof Refused && error.status === 401) return askToken(token.get() ? 'This token is not accepted.' : '');
    if (!byId('login').hidden) return askToken(`Cannot sign in: ${error.message}.`);
    state.problem = error.message;
    showLink();
    setTimeout(start, 2000);
    return;
  }
  byId('login').hidden = true;
  byId('main').hidden = false;
  byId('sign-out').hidden = !token.get();
  state.lastData = performance.now();
  select(first);
  showOverview();
  render();
}

// showRole offers only the actions that the token allows. The node checks each request anyway.
function showRole(role) {
  byId('freeze').hidden = role !== 'admin';
  byId('role').hidden = role === 'admin';
  text(byId('role'), role === 'keys' ? 'Keys only' : 'Read-only');
  key.allowChanges(role !== 'read');
}

function askToken(message) {
  if (!isSecureContext) { // the token would cross the network in clear text
    location.protocol = 'https:';
    return;
  }
  stream.close();
  token.clear();
  key.close();
  state.status = null;
  document.title = 'Subak';
  byId('main').hidden = true;
  byId('freeze').hidden = true;
  byId('role').hidden = true;
  byId('sign-out').hidden = true;
  byId('login').hidden = false;
  byId('login-error').textContent = message;
  byId('token').focus();
  showLink();
}

// render draws everything from the newest status. A hidden tab gets only its title.
function render() {
  const s = state.status;
  if (!s) return;
  showLink();
  if (document.hidden) return;
  text(byId('whoami'), `node ${name(s.node)} \u00b7 cluster ${name(s.cluster)}`);
  text(byId('foot').firstElementChild, `Subak ${name(s.version)} \u00b7 all figures as seen by ${name(s.node)}`);
  byId('links').hidden = Boolean(token.get()); // a plain link cannot carry the token
  showFrozen(s);
  budgets.show(s, state.budget, choose);
  tenants.show(s, state.budget);
  keys.show(s);
  matches.show();
  const b = current();
  members.show(s.members ?? [], s.term_ms || 3000, b);
  document.querySelector('.heat-panel').hidden = !s.summary.budgets;
  document.querySelector('.plot-panel').hidden = !s.summary.budgets || plot.lacks('offered');
  if (!s.summary.budgets) flow.draw(byId('flow'), []);
  node.show(s, b);
  steering.show(s);
  if (!b) return;
  text(byId('plot-title'), `${name(b.title ?? b.name)}: shares and arriving traffic`);
  text(byId('plot-note'), `Mode ${name(b.mode)}, burst ${b.burst_seconds}\u00a0s.${b.shadow ? ' Shadow: decisions are counted, nothing is refused.' : ''}`);
  plot.unit = b.unit;
  plot.draw();
  if (!b.cells) return; // per-node figures arrive once this budget's stream is open
  heat.draw(b, s.node);
  text(byId('flow-title'), `Loans of budget ${name(b.title ?? b.name)}`);
  flow.draw(byId('flow'), b.loans ?? [], b.unit);
}

// showOverview draws the first screen, and puts its level in the tab's title.
function showOverview() {
  if (!state.status) return;
  const level = overview.show(state.lost, state.stopping ? `${name(state.status.node)} is stopping.` : '');
  document.title = `${{ ok: '\u2713', idle: '?', warn: '!', bad: '\u2717' }[level]} ${name(state.status.node)} \u00b7 Subak`;
}

function showFrozen(s) {
  const button = byId('freeze');
  text(button, s.frozen ? 'Unfreeze this node' : 'Freeze this node');
  attr(button, 'data-on', String(s.frozen));
}

// showLink shows the state of the connection. It runs on a timer, because it must also
// run when no events arrive.
function showLink() {
  const pill = byId('link');
  const lost = byId('lost');
  const signedOut = !byId('login').hidden;
  const age = performance.now() - state.lastData;
  const stale = state.lastData > 0 && (age > STALE || state.stopping) && !signedOut;
  const level = signedOut ? 'idle' : stale || (state.problem && !state.lastData) ? 'bad' : state.lastData ? 'ok' : 'idle';
  attr(pill, 'data-level', level);
  text(pill, { idle: signedOut ? 'Signed out' : 'Connecting', ok: 'Live', bad: 'Connection lost' }[level]);
  lost.hidden = level !== 'bad';
  if (state.lost !== (level === 'bad')) {
    state.lost = level === 'bad';
    showOverview();
  }
  document.body.classList.toggle('stale', level === 'bad');
  if (level === 'bad') {
    const last = state.lastData ? `last data ${span(Math.floor(age / 1000) * 1000)} ago` : 'no data yet';
    const why = state.stopping ? `${name(state.status.node)} is stopping, or has stopped` : state.problem;
    text(lost, `Connection lost${why ? `: ${why}` : ''}; ${last}. Trying again.`);
  }
}

// confirmFreeze asks about the action that the button shows. Somebody else may change the node meanwhile.
function confirmFreeze() {
  const frozen = byId('freeze').dataset.on === 'true';
  const b = current();
  byId('confirm-title').textContent = frozen ? 'Unfreeze this node?' : 'Freeze this node?';
  byId('confirm-text').textContent = frozen
    ? `${name(state.status.node)} will lend and borrow again.`
    : `${name(state.status.node)} will stop lending and borrowing, and use only its own base` +
      `${b ? ` (${rate(b.base, b.unit)} of ${name(b.title ?? b.name)})` : ''} until unfrozen. The other nodes keep sharing. Requests above the base are refused here.`;
  byId('confirm-error').textContent = '';
  byId('confirm-yes').textContent = frozen ? 'Unfreeze' : 'Freeze';
  byId('confirm-yes').value = frozen ? 'v1/unfreeze' : 'v1/freeze';
  byId('confirm').showModal();
  byId('confirm-no').focus();
}

async function doFreeze() {
  try {
    await post(byId('confirm-yes').value);
    byId('confirm').close();
    refreshOverview();
  } catch (error) {
    byId('confirm-error').textContent = `Failed: ${error.message}`;
  }
}

segments(byId('plot-span'), [['60000', '1 min'], ['300000', '5 min']], '300000', (v) => { plot.span = Number(v); plot.draw(); });
segments(byId('plot-zoom'), [['limit', 'Fit limit'], ['all', 'Fit arrivals']], 'limit', (v) => { plot.fitAll = v === 'all'; plot.draw(); });
segments(byId('heat-metric'), METRICS, heat.metric, (v) => { heat.metric = v; render(); });
segments(byId('heat-order'), [['roster', 'Roster order'], ['high', 'Highest first']], heat.order, (v) => { heat.order = v; render(); });
budgets.listen(follow);
keepFocus();
byId('freeze').addEventListener('click', confirmFreeze);
byId('confirm-no').addEventListener('click', () => byId('confirm').close());
byId('confirm-yes').addEventListener('click', doFreeze);
byId('sign-out').addEventListener('click', () => askToken(''));
byId('login-form').addEventListener('submit', (event) => {
  event.preventDefault();
  token.set(byId('token').value.trim());
  byId('token').value = '';
  start();
});
document.addEventListener('visibilitychange', render);
new ResizeObserver(render).observe(byId('flow'));
setInterval(showLink, 500);
start();
