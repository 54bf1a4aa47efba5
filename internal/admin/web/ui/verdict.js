// The summary at the top: traffic, budgets, views, live nodes and readiness. judge is
// pure; show draws its result.

import { byId, el, keyed, setIcon, text, attr } from './dom.js';
import { grouped, name, names, perPeriod, rate } from './format.js';
import { classWords, rateWords, titleOf } from './overload.js';

// some lists the first budgets of a summary entry, and how many more there are.
const some = ({ count, names: first }, most) => names(first.slice(0, most)) + (count > most ? ` and ${count - most} more` : '');

// The node's sum of shares is not distorted by stale data, so a single sample over the limit is a violation.
function judgeBudgets({ budgets, summary, epoch, keys }) {
  const limits = (keys?.limits ?? []).map((l) => l.name);
  if (!summary.budgets && limits.length) {
    return { key: 'budget', level: 'ok', title: limits.length === 1 ? 'One key limit' : `${limits.length} key limits`, detail: names(limits) };
  }
  if (!summary.budgets) return { key: 'budget', level: 'idle', title: 'No budget', detail: 'nothing is configured' };
  if (summary.over.count) {
    const first = budgets.find((b) => (b.title ?? b.name) === summary.over.names[0]);
    const detail = first ? `shares ${rate(first.sum_share, first.unit)}, limit ${rate(first.limit, first.unit)}` : '';
    if (!epoch.active) return { key: 'budget', level: 'warn', title: `New limit not in force everywhere: ${some(summary.over, 4)}`, detail };
    return { key: 'budget', level: 'bad', title: `Over budget: ${some(summary.over, 4)}`, detail };
  }
  if (summary.lowered.count) {
    const first = budgets.find((b) => (b.title ?? b.name) === summary.lowered.names[0]);
    const detail = first ? `the origin takes ${rate(first.adapt.rate, first.unit)} of ${rate(first.limit, first.unit)}` : '';
    return { key: 'budget', level: 'warn', title: `Limit lowered${summary.budgets > 1 ? `: ${some(summary.lowered, 4)}` : ''}`, detail };
  }
  if (summary.budgets === 1 && budgets.length) {
    const [b] = budgets;
    return { key: 'budget', level: 'ok', title: 'Budget kept', detail: `shares ${rate(b.sum_share, b.unit)} of ${rate(b.limit, b.unit)}` };
  }
  return { key: 'budget', level: 'ok', title: `All ${grouped(summary.budgets)} budgets kept`, detail: 'shares add up to no more than each limit' };
}

function judgeViews(status) {
  const live = (status.members ?? []).filter((m) => m.live);
  const others = live.filter((m) => !m.self && !m.agrees).map((m) => m.name);
  if (!status.digests) return { key: 'views', level: 'idle', title: 'Views unknown', detail: 'no data from peers yet' };
  if (status.digests === 1) {
    return { key: 'views', level: 'ok', title: live.length > 1 ? 'Views agree' : 'One view', detail: live.length > 1 ? `${live.length} nodes, one view` : 'no other node to compare with' };
  }
  return { key: 'views', level: 'warn', title: `${status.digests} different views`, detail: others.length ? `differ from this node: ${names(others)}` : 'other nodes disagree' };
}

function judgeMembers(status) {
  const listed = (status.members ?? []).filter((m) => m.listed);
  const missing = listed.filter((m) => !m.live).map((m) => `${m.name} is ${m.note ?? 'not live'}`);
  const title = `${listed.length - missing.length} of ${listed.length} live`;
  if (!missing.length) return { key: 'members', level: listed.length ? 'ok' : 'idle', title, detail: status.membership?.words[0] ?? 'all nodes are exchanging data' };
  const self = status.members.find((m) => m.self);
  const alone = self && !self.live;
  return { key: 'members', level: alone || missing.length * 2 >= listed.length ? 'bad' : 'warn', title, detail: names(missing) };
}

function judgeNode(status) {
  const strange = status.provisional ? ' and has no cluster configuration yet' : status.member === false ? ' and not in the list of nodes' : '';
  const title = (status.ready ? 'This node is ready' : 'This node is not ready') + strange;
  const detail = status.reason || (status.ready ? 'its share is in force' : 'no reason given');
  const doubtful = status.quarantine_seconds > 0 || status.join === 'lost-peers' || status.join === 'never-joined';
  return { key: 'node', level: !status.ready ? 'bad' : doubtful ? 'warn' : 'ok', title, detail };
}

// Refusals below this part of the traffic are bursts and rounding, not overload.
const REFUSING = 0.01;
const refusing = (b) => b.refuses_more || (perPeriod(b.sum_refused, b.unit) >= 0.01 && b.sum_refused > REFUSING * (b.sum_admitted + b.sum_refused));

// traffic describes how many of budget b's requests are admitted and refused. minute has its
// last minute if it was overloaded then, since the current rates miss refusals in bursts.
function traffic(b, several, minute) {
  const of = (n) => rate(n, b.unit);
  const refused = of(b.sum_refused) + (b.refuses_more ? ' or more' : '');
  const limit = b.adapt?.factor < 1 ? `limit lowered to ${of(b.adapt.rate)}` : `limit ${of(b.limit)}`;
  const words = b.shadow
    ? `${of(b.sum_admitted + b.sum_refused)} admitted, ${limit}; ${refused} would be refused (shadow)`
    : `${of(b.sum_admitted)} admitted, ${limit}; ${refused} refused`;
  const part = refusing(b) && !b.shadow && !b.refuses_more ? ` (${Math.floor((100 * b.sum_refused) / (b.sum_admitted + b.sum_refused))}\u00a0%)` : '';
  return (several ? `${name(b.title ?? b.name)}: ` : '') + words + part + (minute ? ` \u00b7 ${classWords(minute)} in the last minute` : '');
}

const flood = (o) => `${titleOf(o, 60)}: ${rateWords(o)}${o.classes.length > 1 ? ` \u00b7 ${classWords(o)}` : ''}`;

// concerns lists the problems that have no tile.
function concerns(status, { overloaded, flooded }) {
  const { budgets, refusing: now, idle } = status.summary;
  const lately = overloaded.filter((o) => !o.shadow).map((o) => titleOf(o));
  const short = now.count > lately.length ? now : { count: lately.length, names: lately };
  return [
    flooded.length && { level: 'warn', title: flooded.length > 1 ? 'several keys are flooded' : `${titleOf(flooded[0], 60)} is flooded` },
    short.count && { level: 'warn', title: `requests are refused${budgets > 1 ? ` in ${some(short, 2)}` : ''}` },
    idle.count && { level: 'warn', title: 'part of the limit cannot be shared' },
    status.alarms && { level: 'bad', title: 'there is an alarm' },
    status.reload?.problems && { level: 'bad', title: 'the configuration file is not in force' },
    status.frozen && { level: 'warn', title: 'this node is frozen' },
  ].filter(Boolean);
}

const RANK = { ok: 0, idle: 1, warn: 2, bad: 3 };

// judge returns the headline for budget b, the tiles and a summary. Screen readers
// announce the summary, so it has no figures that keep changing. recent has keyTraffic, the
// headline of a cluster with only key limits, and the lists of overloaded budgets and flooded keys.
export function judge(status, b, recent) {
  const exceeded = status.summary.over.count > 0;
  const tiles = [judgeBudgets(status), judgeViews(status), judgeMembers(status), judgeNode(status)];
  const all = [...tiles, ...concerns(status, recent)];
  const level = all.reduce((worst, t) => (RANK[t.level] > RANK[worst] ? t.level : worst), 'ok');
  const wrong = all.slice(1).filter((t) => RANK[t.level] >= RANK.warn).map((t) => t.title.replace(/^This node is/, 'this node is'));
  const say = tiles[0].title + (wrong.length ? `${exceeded || status.summary.lowered.count ? ';' : ', but'} ${wrong.join(', ')}` : '');
  // An exceeded budget takes precedence over every other headline.
  return { level, line: (!exceeded && headline(status, b, recent)) || tiles[0].title, say, tiles };
}

function headline(status, b, { keyTraffic, overloaded, flooded: [key] }) {
  if (key && !(b?.sum_refused > key.refused)) return flood(key);
  if (b) return traffic(b, status.summary.budgets > 1, overloaded.find((o) => o.name === b.name));
  return !status.summary.budgets && keyTraffic;
}

// outdated marks judge's result as stale after the connection was lost.
export function outdated(judged) {
  return { ...judged, level: 'idle', line: `Last known: ${judged.line}`, say: 'Connection lost' };
}

// show draws judge's result.
export function show({ level, line, say, tiles }) {
  text(byId('say'), say);
  const node = byId('verdict-line');
  if (!node.lastElementChild?.matches('span')) node.replaceChildren(el('span'));
  setIcon(node, level);
  attr(node, 'data-level', level);
  text(node.lastElementChild, line);
  keyed(byId('tiles'), tiles, (t) => t.key,
    (t) => el('li', { class: 'tile', 'data-key': t.key }, el('div', {}, el('strong'), el('span', { class: 'muted' }))),
    (li, t) => {
      setIcon(li, t.level);
      attr(li, 'data-level', t.level);
      text(li.querySelector('strong'), t.title);
      text(li.querySelector('.muted'), t.detail);
      attr(li, 'title', t.detail);
    });
}
