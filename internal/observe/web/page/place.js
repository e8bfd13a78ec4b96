// This module keeps the reader's place: the open view and its parameters are in the address, and the scroll position is
// in the entry of the tab's history. So Back, a reload and a copied link all lead to the same view.
import { revealsToken } from './link.js';

history.scrollRestoration = 'manual'; // The browser would scroll before the rows have arrived.
const RESTORE_TIME = 15000; // ms; a view that waits for a silent node takes most of it
const SAVE_DELAY = 100; // ms; browsers limit how often the history may change

// restoreScroll scrolls to a position, and again whenever the page grows, because a view arrives in parts. It ends at
// the reader's first input, or after RESTORE_TIME. The result is a function that reports whether it is still active.
function restoreScroll(position, left) {
  window.scrollTo(0, position);
  if (position === 0) return () => false;
  const growth = new ResizeObserver(() => window.scrollTo(0, position));
  growth.observe(document.body);
  const done = new AbortController();
  const stop = () => {
    growth.disconnect();
    done.abort();
  };
  for (const input of ['wheel', 'touchstart', 'pointerdown', 'keydown']) window.addEventListener(input, stop, { signal: done.signal, passive: true });
  left.addEventListener('abort', stop);
  setTimeout(stop, RESTORE_TIME);
  return () => !done.signal.aborted;
}

// Place is the address from its creation until the reader goes to another one, such as #/endpoints?q=web&page=2.
export class Place {
  #hash = location.hash;
  #params;
  #left = new AbortController();

  // The view is the first of views, unless the address names another one of them.
  constructor(views) {
    const [, path, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(this.#hash);
    this.view = views.includes(path) ? path : views[0];
    this.#params = new URLSearchParams(query);
  }

  get(name) {
    return this.#params.get(name) ?? '';
  }

  getAll(name) {
    return this.#params.getAll(name);
  }

  // set changes parameters, without a new entry in the history. A value is a text or a list of texts. Empty texts are
  // left out, and so is a token that the reader has pasted into a search field.
  set(changes) {
    for (const [name, value] of Object.entries(changes)) {
      this.#params.delete(name);
      for (const v of [value].flat()) if (v && !revealsToken(v)) this.#params.append(name, v);
    }
    this.#params.sort(); // One view has one address.
    const query = String(this.#params);
    const hash = `#/${this.view}${query ? '?' : ''}${query}`;
    if (hash !== this.#hash) this.#replace(history.state, hash);
  }

  // trackScroll restores the saved scroll position, and then saves each new one.
  trackScroll() {
    const { signal } = this.#left;
    let saving = null;
    const isRestoring = restoreScroll(history.state?.scroll ?? 0, signal);
    window.addEventListener('scroll', () => {
      if (isRestoring()) return;
      clearTimeout(saving);
      saving = setTimeout(() => this.#replace({ scroll: window.scrollY }, this.#hash), SAVE_DELAY);
    }, { signal });
  }

  leave() {
    this.#left.abort();
  }

  #replace(state, hash) {
    const hasMovedOn = this.#left.signal.aborted || location.hash !== this.#hash;
    if (hasMovedOn) return;
    history.replaceState(state, '', location.pathname + hash);
    this.#hash = location.hash;
  }
}
