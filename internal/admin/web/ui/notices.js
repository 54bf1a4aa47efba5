// Problems that need an operator, with the text from the node: alarms, a rejected file, idle
// capacity.

import { byId, el, keyed, setIcon, text, attr } from './dom.js';
import { name } from './format.js';

const LONGEST = 2000; // maximum characters in one line

// show lists the notices of the node and of budget b, which may be missing.
export function show(status, b) {
  const all = (status.alarms ?? []).map((a) => ({ key: `alarm ${a.kind} ${a.peer}`, level: 'bad', title: 'Alarm', lines: [a.words] }));
  const { problems, need_restart: restart } = status.reload ?? {};
  if (problems) all.push({ key: 'reload', level: 'bad', title: 'The configuration file is not in force', lines: problems });
  if (restart) all.push({ key: 'restart', level: 'warn', title: 'These changes need a restart', lines: [restart.join(', ')] });
  if (status.paused_connections) {
    const lines = [`This node has paused ${status.paused_connections} with too many refusals, so the flood is larger than its refusals show.`];
    all.push({ key: 'paused', level: 'warn', title: 'Connections are paused', lines });
  }
  const stuck = status.membership?.words.slice(1);
  if (stuck?.length) all.push({ key: 'roster', level: 'bad', title: status.membership.majority ? 'The roster is stuck' : 'This node does not reach a majority', lines: stuck });
  if (b?.adapt?.factor < 1) all.push({ key: 'adapt', level: 'warn', title: 'The limit follows the origin', lines: [b.adapt.words, b.adapt.seen].filter(Boolean) });
  if (b?.takeover?.words) all.push({ key: 'takeover', level: 'warn', title: 'Takeover', lines: b.takeover.words });
  for (const idle of b?.idle ?? []) all.push({ key: `idle ${idle.cause}`, level: 'warn', title: idle.words, lines: [idle.fix] });
  keyed(byId('notices'), all, (n) => n.key,
    () => el('li', { class: 'tile' }, el('div', {}, el('strong'), el('span'))),
    (li, n) => {
      setIcon(li, n.level);
      attr(li, 'data-level', n.level);
      text(li.querySelector('strong'), name(n.title, LONGEST));
      text(li.querySelector('div span'), n.lines.map((line) => name(line, LONGEST)).join('\n'));
    });
}
