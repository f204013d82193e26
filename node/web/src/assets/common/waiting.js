// @ts-check
// Waiting that a signal can cancel. Unlike `Promise.race` with a long-lived promise, it leaves nothing behind.

/**
 * Awaits a promise, but rejects with the signal's reason if that is aborted first.
 * @template T
 * @param {Promise<T>} promise
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
export function unlessAborted(promise, signal) {
  return new Promise((done, fail) => {
    const abort = () => fail(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort);
    promise.then(done, fail).finally(() => signal.removeEventListener('abort', abort));
  });
}

/** @type {(milliseconds: number, signal: AbortSignal) => Promise<void>} */
export const delay = (milliseconds, signal) => unlessAborted(new Promise((done) => { setTimeout(done, milliseconds); }), signal);

/** @type {(target: EventTarget, name: string, signal: AbortSignal) => Promise<unknown>} */
export const nextEvent = (target, name, signal) => unlessAborted(new Promise((done) => { target.addEventListener(name, done, { once: true }); }), signal);

/** @type {(milliseconds: number, signal: AbortSignal, act: () => void) => void} */
export function every(milliseconds, signal, act) {
  if (signal.aborted) return;
  const timer = setInterval(act, milliseconds);
  signal.addEventListener('abort', () => clearInterval(timer));
}

/** Returns a controller that is also aborted with `parent`. */
export function childOf(/** @type {AbortSignal} */ parent) {
  const child = new AbortController();
  if (parent.aborted) child.abort();
  parent.addEventListener('abort', () => child.abort(), { signal: child.signal });
  return child;
}
