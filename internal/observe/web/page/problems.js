// This module renders findings with their fixes, in the words of the command line.
import { h, text, number, printable, tag, card, update } from './dom.js';

// COMMAND matches the commands in a fix: text in backquotes, or a program's name at the start or after a colon, up to
// the end of the clause.
const COMMAND = /(`[^`]+`|(?<=^|: )(?:sudo|stellar|docker|nerdctl|ctr|systemctl|journalctl) .*?(?=; |$))/;

// fix renders a suggested fix, such as "on node home: stellar check", and the caveat on its second line.
export function fix(mend) {
  if (!mend) return null;
  const [way, caveat] = mend.split('\n  caveat: ');
  const parts = printable(way).split(COMMAND).map((part, i) => (i % 2 ? h('code', {}, part.replace(/^`(.*)`$/, '$1')) : part));
  return [h('p', { class: 'fix' }, 'Fix: ', parts), caveat ? h('p', { class: 'fix' }, `Caveat: ${printable(caveat)}`) : null];
}

// problemList lists findings. count is the number of all findings, and command lists them all.
export function problemList(label, findings, count, command) {
  if (count === 0) return null;
  const item = ({ severity, code, node, message, mend }) => h('li', { class: severity === 'error' ? 'err' : 'warn' },
    h('p', {}, text(message), code && node ? tag(`${code} on ${node}`) : null), fix(mend));
  const more = count - findings.length;
  return h('ul', { class: 'problems', 'aria-label': label }, findings.map(item),
    more ? h('li', {}, `And ${number(more)} more: `, h('code', {}, command)) : null);
}

const CHECK = 'sudo stellar check --all-nodes';

// ProblemsCard lists the findings of the overview, and what is unknown. It is hidden while there is neither.
export class ProblemsCard {
  #body = h('div', {});
  el = card('problems', 'Problems', h('p', { class: 'count' }, 'To inspect the hosts and paths too: ', h('code', {}, CHECK)), this.#body);

  constructor() {
    this.el.hidden = true;
  }

  // overview is null until the nodes have answered.
  show(overview) {
    const notChecked = (note) => ({ message: `not checked: ${note}` });
    update(this.#body, !overview || overview.problem ? [] : [
      problemList('Findings', overview.findings.items, overview.findings.count, CHECK),
      problemList('Not checked', overview.unknown.map(notChecked), overview.unknownCount, CHECK),
    ]);
    this.el.hidden = this.#body.children.length === 0;
  }
}
