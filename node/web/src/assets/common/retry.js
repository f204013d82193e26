// @ts-check
// The retry loop of live playback, recordings and publishing.

/** @import { Trouble } from './trouble.js' */
import { childOf, delay } from './waiting.js';

/** Retry delays in milliseconds: initial, typical and maximum. */
const PAUSE_FIRST = 200;
const PAUSE_USUAL = 2000;
const PAUSE_MAX = 15000;

/**
 * Repeats an attempt until the signal is aborted or a failure is final.
 * @param {AbortSignal} signal
 * @param {() => Promise<{ trouble: Trouble, hasWorked: boolean }>} attempt
 * @param {(trouble: Trouble) => void} report
 */
export async function keepTrying(signal, attempt, report) {
  let failures = 0;
  let since = performance.now();
  while (!signal.aborted) {
    const { trouble, hasWorked } = await attempt();
    if (signal.aborted) return;
    report(trouble);
    if (trouble.final) return;
    if (hasWorked) {
      failures = 0;
      since = performance.now();
    }
    // The jitter keeps pages from retrying in lockstep.
    await rest(retryDelay(trouble, failures, performance.now() - since) * (0.75 + Math.random() / 4), signal);
    failures += 1;
  }
}

/**
 * The delay doubles up to 2 s, and then grows to a tenth of the total wait, so that a page left open on a wrong path rarely polls.
 * @type {(trouble: Trouble, failures: number, waited: number) => number}
 */
export function retryDelay(trouble, failures, waited) {
  const growing = PAUSE_FIRST * 2 ** failures;
  return Math.min(trouble.isLasting ? growing : Math.max(Math.min(growing, PAUSE_USUAL), waited / 10), PAUSE_MAX);
}

/** Waits, but only until the page becomes visible or the network returns. */
async function rest(/** @type {number} */ milliseconds, /** @type {AbortSignal} */ signal) {
  const wait = childOf(signal);
  document.addEventListener('visibilitychange', () => document.hidden || wait.abort(), { signal: wait.signal });
  window.addEventListener('online', () => wait.abort(), { signal: wait.signal });
  await delay(milliseconds, wait.signal).catch(() => {});
  wait.abort();
}
