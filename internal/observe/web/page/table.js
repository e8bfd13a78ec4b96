// A table whose rows are searched, sorted and paged by the agent.
import { h, text, number, plural, printable, note, failure, update } from './dom.js';
import { ask } from './link.js';

const LIMIT = 50;
const MAX_PAGE = 1e6;
const SHORT = 8; // rows that need no search
let serial = 0;

// Options: place (keeps the search, filter, order, page and open rows), prefix (of those parameters, for a view's
// second table), url, what (one, many: the names of a row), columns, key(row), empty (an
// element's maker for when there are no rows at all), params (fixed), filters
// (elements before the search), details(row, signal) (a promise of an element without listeners).
// isFiltered() is true if those filters have reduced the total.
// states is the title of the filter by state, or null for none; sort is the initial column.
// group(row) is the heading above each run of rows for which it is the same.
// A column: name, title, cell(row), sortable, numeric, wide (shown on wide screens),
// long (has a line of its own on a phone), optional (a phone omits the cell if it is empty).
export class Table {
  #o;
  #query;
  #open = new Map(); // key → the details of an open row
  #abort = null;
  #shown = null;
  #rows; #count; #states; #search; #pager; #wrap; #heads = new Map(); #place; #buttons = {};

  constructor(options) {
    this.#o = options;
    this.#restore();
    const id = `table-${++serial}`;
    this.#search = h('input', { type: 'search', id: `${id}-q`, value: this.#query.q, placeholder: options.hint, autocomplete: 'off', spellcheck: 'false', oninput: () => this.#typed() });
    this.#states = h('select', { id: `${id}-state`, onchange: () => this.#ask({ state: this.#states.value, offset: 0 }) }, h('option', { value: '' }, 'all'));
    this.#count = h('p', { class: 'count', role: 'status' });
    this.#rows = h('tbody', {});
    const table = h('table', { 'aria-label': options.what[1] }, h('thead', {}, h('tr', {}, options.columns.map((c) => this.#head(c)))), this.#rows);
    this.#wrap = h('div', { class: 'rows' }, table);
    this.#place = h('span', { class: 'place-in' });
    const step = (name, title, to) => (this.#buttons[name] = h('button', { type: 'button', onclick: () => this.#ask({ offset: to() }) }, title));
    this.#pager = h('div', { class: 'pager', role: 'group', 'aria-label': 'Pages' },
      step('first', 'First', () => 0), step('previous', 'Previous', () => Math.max(0, this.#query.offset - LIMIT)), this.#place,
      step('next', 'Next', () => this.#query.offset + LIMIT), step('last', 'Last', () => Math.floor((this.#shown.matched - 1) / LIMIT) * LIMIT));
    this.notes = h('div', { class: 'notes' }, note('loading', 'Loading…'));
    this.el = h('div', { class: 'listing' },
      h('div', { class: 'tools', role: 'search' },
        h('label', { class: 'field grow', for: `${id}-q` }, h('span', {}, `Search ${options.what[1]}`), this.#search),
        options.states === null ? null : h('label', { class: 'field', for: `${id}-state` }, h('span', {}, options.states ?? 'State'), this.#states), options.filters ?? []),
      this.#count, this.notes, this.#wrap, this.#pager);
    this.#wrap.hidden = this.#pager.hidden = true;
  }

  // #restore reads the table's state from the address, which the reader may have edited.
  #restore() {
    const { place, prefix = '', columns, sort = '', details } = this.#o;
    const get = (name) => place.get(prefix + name);
    const isSortable = columns.some((c) => c.name === get('sort') && c.sortable !== false);
    const page = Math.min(Math.max(parseInt(get('page'), 10) || 1, 1), MAX_PAGE);
    this.#query = { q: get('q'), state: get('state'), sort: isSortable ? get('sort') : sort, order: get('order') === 'desc' ? 'desc' : 'asc', offset: (page - 1) * LIMIT };
    if (details) for (const key of place.getAll(`${prefix}open`)) this.#open.set(key, note('loading', 'Loading…'));
  }

  // #save writes the table's state to the address, without the defaults.
  #save() {
    const { place, prefix = '' } = this.#o;
    const { q, state, sort, order, offset } = this.#query;
    const values = {
      q, state, sort: sort === this.#o.sort ? '' : sort, order: order === 'desc' ? order : '',
      page: offset ? String(offset / LIMIT + 1) : '', open: [...this.#open.keys()],
    };
    place.set(Object.fromEntries(Object.entries(values).map(([name, value]) => [prefix + name, value])));
  }

  #head(column) {
    const kind = [column.numeric && 'numeric', column.wide && 'wide'].filter(Boolean).join(' ') || null;
    if (column.sortable === false) return h('th', { scope: 'col', class: kind }, column.title);
    const th = h('th', { scope: 'col', class: kind }, h('button', { type: 'button', class: 'sort', onclick: () => this.#sort(column.name) }, column.title, h('span', { class: 'arrow', 'aria-hidden': 'true' })));
    this.#heads.set(column.name, th);
    return th;
  }

  #sort(name) {
    const again = (this.#query.sort || this.#o.columns[0].name) === name;
    this.#ask({ sort: name, order: again && this.#query.order === 'asc' ? 'desc' : 'asc', offset: 0 });
  }

  #typing = null;
  #typed() {
    clearTimeout(this.#typing);
    this.#typing = setTimeout(() => this.#ask({ q: this.#search.value.trim(), offset: 0 }), 120);
  }

  // rewind shows the first page, after a change of the view's own filters.
  rewind() {
    return this.#ask({ offset: 0 });
  }

  #ask(change) {
    Object.assign(this.#query, change);
    this.#save();
    return this.refresh();
  }

  // refresh asks again; its error is shown, and kept out of the way of old rows.
  async refresh() {
    this.#abort?.abort();
    const abort = (this.#abort = new AbortController());
    const params = new URLSearchParams({ ...this.#query, ...(this.#o.params?.() ?? {}), limit: LIMIT });
    for (const [k, v] of [...params]) if (v === '') params.delete(k);
    try {
      const { data, changed } = await ask(`${this.#o.url}?${params}`, abort.signal);
      if (abort.signal.aborted) return;
      if (changed || data !== this.#shown) this.#show(data);
      await Promise.all([...this.#open.keys()].map((key) => this.#loadDetails(key)));
    } catch (e) {
      if (abort.signal.aborted) return;
      if (e.code === 'gone' && this.#shown) return; // the banner says so; what was known stays
      this.#wrap.hidden = this.#pager.hidden = true;
      this.#shown = null;
      this.#count.textContent = '';
      this.notes.replaceChildren(failure(e, () => this.refresh()));
    }
  }

  leave() {
    clearTimeout(this.#typing);
    this.#abort?.abort();
  }

  #show(data) {
    this.#shown = data;
    this.#query.offset = data.offset;
    const searched = this.#query.q || this.#query.state || data.matched !== data.total || this.#o.isFiltered?.();
    this.#count.textContent = searched ? `${number(data.matched)} of ${plural(data.total, ...this.#o.what)}` : plural(data.total, ...this.#o.what);
    this.#showStates(data.states);
    const none = data.matched === 0;
    this.#wrap.hidden = none;
    this.el.classList.toggle('short', data.total <= SHORT && !searched);
    this.#pager.hidden = data.matched <= LIMIT;
    if (none && data.total === 0) this.notes.replaceChildren(this.#o.empty());
    else if (none) this.notes.replaceChildren(note('empty', 'Nothing matches', '', h('button', { type: 'button', onclick: () => this.#clear() }, 'Show all')));
    else this.notes.replaceChildren();
    for (const [name, th] of this.#heads) {
      const sorted = name === (this.#query.sort || this.#o.columns[0].name);
      if (sorted) th.setAttribute('aria-sort', this.#query.order === 'desc' ? 'descending' : 'ascending');
      else th.removeAttribute('aria-sort');
    }
    this.#place.textContent = `${number(data.offset + 1)}–${number(data.offset + data.items.length)} of ${number(data.matched)}`;
    const back = data.offset > 0, on = data.offset + data.items.length < data.matched;
    for (const [name, able] of [['first', back], ['previous', back], ['next', on], ['last', on]]) this.#able(this.#buttons[name], able);
    this.#fill();
    this.#o.shown?.(data);
  }

  // #able keeps a button that has just been used focusable: its focus would be lost.
  #able(button, able) {
    button.disabled = !able && document.activeElement !== button;
    button.setAttribute('aria-disabled', String(!able));
  }

  #clear() {
    this.#o.cleared?.();
    this.#search.value = '';
    this.#search.focus();
    this.#ask({ q: '', state: '', offset: 0 });
  }

  #showStates(states) {
    const all = Object.values(states).reduce((a, b) => a + b, 0);
    const options = [['', `all (${number(all)})`], ...Object.keys(states).sort().map((s) => [s, `${s} (${number(states[s])})`])];
    if (this.#query.state && !(this.#query.state in states)) options.push([this.#query.state, `${this.#query.state} (0)`]);
    update(this.#states, options.map(([value, title]) => h('option', { value }, printable(title))));
    this.#states.value = this.#query.state;
  }

  #fill() {
    const { items } = this.#shown;
    const keys = new Set(items.map(this.#o.key));
    for (const key of this.#open.keys()) if (!keys.has(key)) this.#open.delete(key);
    this.#save();
    update(this.#rows, items.flatMap((row, i) => [...this.#heading(row, items[i - 1]), ...this.#row(row)]));
  }

  // #heading returns the heading of the row's group, unless the previous row is in the same group.
  #heading(row, previous) {
    const { group, columns } = this.#o;
    if (!group) return [];
    if (previous && group(previous) === group(row)) return [];
    return [h('tr', { class: 'group' }, h('td', { colspan: columns.length }, h('h3', {}, text(group(row)))))];
  }

  #row(row) {
    const key = this.#o.key(row);
    const cells = this.#o.columns.map((c, i) => {
      let content = c.cell(row);
      const blank = c.optional && content === '';
      const kind = [c.numeric && 'numeric', c.wide && 'wide', c.long && 'long', blank && 'blank', i === 0 && 'first'].filter(Boolean).join(' ') || null;
      if (typeof content === 'string') content = text(content);
      if (i === 0 && this.#o.details) content = this.#opener(key, content);
      return h(i === 0 ? 'th' : 'td', { class: kind, scope: i === 0 ? 'row' : null, 'data-title': c.title }, h('div', { class: 'cell' }, content));
    });
    const tr = h('tr', { 'data-key': key }, cells);
    if (!this.#open.has(key)) return [tr];
    const details = this.#open.get(key).cloneNode(true);
    return [tr, h('tr', { class: 'details', 'data-key': `details of ${key}` }, h('td', { colspan: this.#o.columns.length }, details))];
  }

  #opener(key, content) {
    return h('button', { type: 'button', class: 'open', 'aria-expanded': String(this.#open.has(key)), onclick: () => this.#toggle(key) },
      h('span', { class: 'arrow', 'aria-hidden': 'true' }), h('span', {}, content));
  }

  #toggle(key) {
    const wasOpen = this.#open.delete(key);
    if (!wasOpen) this.#open.set(key, note('loading', 'Loading…'));
    this.#fill();
    if (!wasOpen) this.#loadDetails(key);
  }

  // #loadDetails runs at each refresh, because the details can change while the row stays the same.
  async #loadDetails(key) {
    const { signal } = this.#abort;
    const row = this.#shown.items.find((r) => this.#o.key(r) === key);
    const details = await this.#o.details(row, signal).catch((e) => failure(e));
    const isWanted = !signal.aborted && this.#open.has(key) && this.#shown;
    if (!isWanted) return;
    this.#open.set(key, details);
    this.#fill();
  }
}
