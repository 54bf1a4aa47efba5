// One key of a key limit: the search, its usage, why it is refused, and the forms that change it.
// A key may be a secret, so it is kept only in memory, and sent only in the bodies of requests.

import { attr, byId, el, keyed, setIcon, text } from './dom.js';
import { grouped, name, names, span } from './format.js';
import { post } from './stream.js';

let subject = null; // {name, key} or {name, fingerprint}
let version = 0; // incremented when responses in flight become outdated
let loading = false;
let changing = false; // a change is under way; disabling the form instead would take its focus
let limits = [];
let flooded = [];
let mayChange = false;
let confirmed = null; // the change that the dialog asks about

function options(select, pairs) {
  keyed(select, pairs, ([value]) => value, ([value]) => el('option', { value }), (option, [, label]) => text(option, label));
}

// offer sets the limits that can be searched, with their plans and most refused keys, and the keys
// that are flooded now.
export function offer(all, floods) {
  limits = all;
  flooded = floods;
  options(byId('key-limit'), limits.map((l) => [l.name, name(l.name)]));
}

// allowChanges shows or hides everything that changes a key.
export function allowChanges(allowed) {
  mayChange = allowed;
  byId('key-set').hidden = !allowed;
  byId('key-read-only').hidden = allowed;
}

export function close() {
  subject = null;
  version++;
  byId('key').hidden = true;
  byId('key-text').value = '';
  byId('key-confirm').close();
  for (const id of ['key-title', 'key-search-error', 'key-error', 'key-done', 'key-confirm-text']) text(byId(id), '');
}

export async function open(wanted) {
  close();
  subject = wanted;
  byId('key-limit').value = wanted.name;
  byId('key-text').value = wanted.key ?? wanted.fingerprint;
  const plans = limits.find((l) => l.name === wanted.name)?.plans ?? [];
  options(byId('key-plan'), [['', 'Not known'], ...plans.map((p) => [p, name(p)]), ['default', 'No plan']]);
  byId('key-plan').value = '';
  byId('key-plan').parentElement.hidden = !plans.length;
  byId('key-set').reset();
  await load();
  byId('key').scrollIntoView({ block: 'nearest' });
}

// refresh updates the key that is shown, if any.
export function refresh() {
  if (subject && !byId('key').hidden && !loading) load();
}

const request = () => ({ ...subject, plan: byId('key-plan').value });

async function load() {
  const mine = ++version;
  loading = true;
  try {
    const k = await post('v1/keys/show', request());
    if (mine === version) draw(k);
  } catch (error) {
    if (mine === version) text(byId('key-search-error'), `${byId('key').hidden ? 'Cannot show that key' : 'These figures are old'}: ${error.message}`);
  } finally {
    loading = false;
  }
}

// judge says whether the key's next request would be refused, and why.
function judge(k, plan) {
  const refused = k.shadow ? 'Would be refused (shadow)' : 'Refused';
  const wait = (seconds) => span(1000 * seconds);
  const spent = k.amounts.filter((a) => a.left === 0);
  if (k.limit === 'blocked') return ['bad', `${refused}: the key is blocked.`];
  if (k.banned_seconds) return ['bad', `${refused}: the key is banned for another ${wait(k.banned_seconds)}. A reset ends the ban.`];
  if (spent.length) {
    const why = `${names(spent.map((a) => a.amount))} is used up. The next request passes in ${wait(Math.max(...spent.map((a) => a.retry_seconds ?? 0)))}.`;
    return k.plans && !plan ? ['warn', `${refused} if it has no plan: ${why}`] : ['bad', `${refused}: ${why}`];
  }
  const ignored = k.overrides?.find((o) => o.void && k.source === 'override');
  if (ignored) return ['warn', `Unknown: the override has no effect, because ${ignored.void}.`];
  if (k.slots && k.slots.used >= k.slots.most) return ['bad', `${refused}: all its slots for concurrent requests are in use.`];
  if (k.refusals) return ['warn', `${refused} in the last seconds: ${k.refusals.map((words) => name(words, 400)).join('; ')}.`];
  const unknown = k.amounts.find((a) => a.left < 0) ?? (k.slots && k.slots.used === undefined && {});
  if (unknown) return ['warn', `Unknown: ${unknown.unknown ?? 'the node that counts this key did not answer'}.`];
  if (k.unused) return ['idle', `This key has no count. If it should be in use, check its spelling and the limit.${k.stated ? ' A library adds its prefix to a key, as in rl:alice.' : ''}`];
  return ['ok', k.plans && !plan ? 'Within the default limit now.' : 'Within its limit now.'];
}

function facts(k, plan) {
  const source = { override: 'by an override', keys: 'by its entry in the configuration', keys_file: 'by its line in keys_file', plan: `by the plan ${name(plan)}`, default: k.stated ? 'stated by callers' : 'the default' }[k.source];
  const when = (time) => new Date(time).toLocaleString();
  const refusals = limits.find((l) => l.name === k.name)?.keys.find((other) => other.fingerprint === k.fingerprint)?.refusals;
  return [
    `Limit: ${name(k.limit, 200)}, ${source}.`,
    k.classes && `Its token bucket is shared by the classes ${k.classes.map((c) => `${name(c.name)} (${grouped(c.reserve_percent)}\u00a0% reserved)`).join(', ')}.`,
    k.plans && !plan && 'Only its requests name its plan. Choose the plan to see the amounts that apply.',
    refusals && `Refusals in the last 5 minutes: ${grouped(refusals)}.${k.amounts[0]?.unit ? ' A request is also refused if it costs more than is left.' : ''}`,
    k.slots?.used >= 0 && `Concurrent requests: ${grouped(k.slots.used)} of ${grouped(k.slots.most)}.`,
    ...(k.overrides ?? []).map((o) => `${o.limit === 'reset' ? 'Reset at' : 'Override since'} ${when(o.since)}${o.until ? `, until ${when(o.until)}` : ''}${o.note ? `: ${name(o.note, 120)}` : '.'}`),
    k.unreached && 'Some nodes cannot be reached, so less may be left.',
  ].filter(Boolean);
}

// listedName returns the text of a key that is among the most refused, if that is no secret.
const listedName = ({ fingerprint }) => flooded.find((o) => o.fingerprint === fingerprint)?.title
  ?? limits.flatMap((l) => l.keys).find((k) => k.fingerprint === fingerprint)?.address;

function draw(k) {
  const { plan } = request();
  const [level, why] = judge(k, plan);
  byId('key').hidden = false;
  text(byId('key-search-error'), '');
  text(byId('key-title'), name(subject.key ?? k.address ?? listedName(k) ?? k.fingerprint, 255));
  text(byId('key-id'), `${k.fingerprint} of ${name(k.name)}`);
  setIcon(byId('key-why'), level);
  attr(byId('key-why'), 'data-level', level);
  text(byId('key-why').lastElementChild, why);
  keyed(byId('key-facts'), facts(k, plan), (line) => line, () => el('li'), text);
  byId('key-amounts').parentElement.hidden = !k.amounts.length;
  keyed(byId('key-amounts'), k.amounts.map((a, i) => ({ ...a, row: `${i} ${a.amount}` })), (a) => a.row, createAmount, updateAmount);
  byId('key-unset').hidden = k.source !== 'override';
  text(byId('key-unset'), k.limit === 'blocked' ? 'Unblock' : 'Remove override');
  byId('key-block').hidden = k.limit === 'blocked';
}

function createAmount(a) {
  const period = a.amount.split('/').at(-1);
  const reset = el('button', { type: 'button', class: 'quiet', 'aria-label': `Reset ${a.amount}` }, 'Reset');
  reset.addEventListener('click', () => ask('Reset', `Its usage of ${name(a.amount)} goes back to 0. This cannot be undone.`, 'reset', { period }));
  return el('tr', {}, el('th', { scope: 'row' }, name(a.amount)), ...[0, 1, 2].map(() => el('td', { class: 'num' })), el('td', { class: 'num' }, reset));
}

function updateAmount(tr, a) {
  const units = (n) => (!(n >= 0) ? '?' : a.unit === 'USD' ? `$${(n / 1e6).toLocaleString('en-US', { minimumFractionDigits: 2, maximumFractionDigits: 6 })}` : grouped(n));
  [units(a.used), units(a.left), a.renews_seconds ? span(1000 * a.renews_seconds) : '\u2013'].forEach((value, i) => { text(tr.children[i + 1], value); });
  tr.querySelector('button').hidden = !mayChange;
  attr(tr.children[2], 'data-level', a.left === 0 ? 'hot' : null);
}

function outcome(done) {
  if (!done.changed) return 'Nothing changed: the key has no override.';
  return [
    `In force at ${done.nodes} node${done.nodes === 1 ? '' : 's'}.`,
    done.missing && `Not yet confirmed by ${names(done.missing)}.`,
    done.replaced && `This ends the earlier override (${name(done.replaced)}).`,
    done.dropped && `No longer enforced or counted: ${names(done.dropped)}.`,
  ].filter(Boolean).join(' ');
}

async function change(action, fields) {
  if (changing) return;
  const changed = subject;
  text(byId('key-error'), '');
  text(byId('key-done'), '');
  changing = true;
  try {
    const done = await post(`v1/keys/${action}`, { ...request(), ...fields });
    if (subject !== changed) return;
    await load();
    if (subject === changed) text(byId('key-done'), outcome(done));
  } catch (error) {
    if (subject === changed) text(byId('key-error'), `Failed: ${error.message.replace('add --plan with', 'choose the plan:')}`);
  } finally {
    changing = false;
  }
}

function ask(verb, effect, action, fields) {
  confirmed = () => change(action, fields);
  text(byId('key-confirm-title'), `${verb} this key?`);
  text(byId('key-confirm-text'), `${byId('key-title').textContent}: ${effect}`);
  text(byId('key-confirm-yes'), verb);
  byId('key-confirm').showModal();
}

const note = () => ({ note: byId('key-note').value.trim() });
const terms = () => ({ ...note(), seconds: Number(byId('key-for').value) });

function on(id, type, handle) {
  byId(id).addEventListener(type, (event) => {
    event.preventDefault();
    handle();
  });
}

on('key-search', 'submit', () => open({ name: byId('key-limit').value, key: byId('key-text').value.trim() }));
on('key-plan', 'change', load);
on('key-close', 'click', close);
on('key-set', 'submit', () => {
  const limit = byId('key-amount').value.trim().split(/\s*,\s+|\s+and\s+/);
  change('set', { ...terms(), limit, keep: limit[0].includes('/') });
});
on('key-block', 'click', () => ask('Block', `All its requests are refused (${byId('key-for').selectedOptions[0].text.toLowerCase()}), and any earlier override ends.`, 'block', terms()));
on('key-reset', 'click', () => ask('Reset', 'Its usage in all periods goes back to 0, and a ban ends. This cannot be undone.', 'reset', note()));
on('key-unset', 'click', () => change('unset', {}));
on('key-confirm-no', 'click', () => byId('key-confirm').close());
on('key-confirm-yes', 'click', () => {
  byId('key-confirm').close();
  confirmed();
});
