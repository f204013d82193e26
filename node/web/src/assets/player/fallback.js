// @ts-check
// Chooses the transport and rendition of a live stream. While a worse choice plays, the better ones are probed out of sight,
// because they may only have had their turn during an outage.

/** @import { AttemptOptions, Outcome } from './attempt.js' */
/** @import { PlayerRequest } from './live.js' */
import { codecName, isVideoName } from '../common/codecs.js';
import { Trouble } from '../common/trouble.js';
import { childOf } from '../common/waiting.js';

/** Causes that no other transport can help with. */
const COMMON_CAUSES = new Set(['nobody', 'unknown', 'full', 'throttled', 'stopping', 'beginning']);

/** Milliseconds before each probe. The last is repeated. */
const PROBE_DELAYS = [1000, 4000, 10000, 20000, 60000, 120000];

/** For how many milliseconds a tab tries a transport last, after it has failed while another one worked. */
const AVOIDANCE = 600000;

/**
 * @typedef {{ name: string, rendition: string }} Choice
 * @typedef {AttemptOptions & { isProbe?: boolean, knownVideo?: string[], takesOver?: boolean }} ChoiceOptions
 *
 * @typedef {object} FallbackHost
 * @property {(choice: Choice, signal: AbortSignal, options: ChoiceOptions) => Promise<Outcome>} attempt
 * @property {(name: string) => { text: string }} blockedAt stores when the network has blocked a transport
 * @property {(milliseconds: number, signal: AbortSignal) => Promise<void>} wait
 */

export class TransportFallback {
  /** The probes since the last failure of playback. */
  #probes = 0;
  #followsStall = false;
  /** The transport that played until the last round ended. */
  #interrupted = '';

  /**
   * @param {Pick<PlayerRequest, 'transports' | 'rendition' | 'wantsAudio' | 'hasLoginForm'>} request
   * @param {FallbackHost} host
   */
  constructor({ transports, rendition: small, wantsAudio, hasLoginForm }, host) {
    /** Best first. */
    this.choices = [...new Set([small, ''])].flatMap((rendition) => transports.map((name) => ({ name, rendition })));
    this.wantsAudio = wantsAudio;
    this.hasLoginForm = hasLoginForm;
    this.host = host;
  }

  /**
   * Plays the first choice that works, until it ends. If none does, it returns the most telling failure.
   * @type {(signal: AbortSignal) => Promise<Outcome>}
   */
  async round(signal) {
    /** @type {Map<Choice, Outcome>} */
    const failures = new Map();
    const interrupted = this.#interrupted;
    this.#interrupted = '';
    const isAvoided = (/** @type {Choice} */ { name }) => Date.now() - Number(this.host.blockedAt(name).text) < AVOIDANCE;
    const rank = (/** @type {Choice} */ choice) => (choice.rendition ? 0 : 2) + Number(isAvoided(choice));
    for (const choice of [...this.choices].sort((a, b) => rank(a) - rank(b))) {
      if (isRuledOut(choice, failures)) continue;
      const takesOver = interrupted !== '' && interrupted !== choice.name;
      const outcome = await this.#play(choice, failures, signal, { takesOver });
      if (signal.aborted || (outcome.hasWorked && outcome.trouble.kind !== 'undecodable')) return outcome;
      if (this.hasLoginForm && outcome.trouble.needsLogin) return outcome;
      failures.set(choice, outcome);
    }
    const ofOriginal = [...failures].filter(([{ rendition }]) => !rendition);
    const audible = this.wantsAudio && ofOriginal.find(([, { hasAudioOnly }]) => hasAudioOnly);
    if (audible) return this.#play(audible[0], failures, signal, { acceptsAudioOnly: true });
    const [best] = ofOriginal.map(([, outcome]) => outcome).sort((a, b) => vagueness(a.trouble) - vagueness(b.trouble));
    return best ?? { trouble: Trouble.of('off'), hasWorked: false };
  }

  /** @type {(choice: Choice, failures: Map<Choice, Outcome>, signal: AbortSignal, options: ChoiceOptions) => Promise<Outcome>} */
  async #play(choice, failures, signal, { acceptsAudioOnly, takesOver }) {
    const playback = childOf(signal);
    const codecs = [...failures.values()].flatMap(({ trouble }) => trouble.codecs.map(codecName));
    const knownVideo = [...new Set(codecs.filter(isVideoName))];
    const better = this.choices.slice(0, acceptsAudioOnly ? Infinity : this.choices.indexOf(choice));
    // The probes are rejected when playback ends.
    const started = () => this.#findBetter(better, failures, knownVideo, playback.signal).then((isFound) => isFound && playback.abort(), () => {});
    const options = { knownVideo, acceptsAudioOnly, takesOver, started, followsStall: this.#followsStall };
    const outcome = await this.host.attempt(choice, playback.signal, options);
    if (outcome.hasWorked) {
      this.#followsStall = outcome.trouble.kind === 'still';
      if (outcome.trouble.kind === 'ended') this.#interrupted = choice.name;
      if (!playback.signal.aborted) this.#probes = 0;
    }
    playback.abort();
    return outcome;
  }

  /** @type {(choices: Choice[], known: Map<Choice, Outcome>, knownVideo: string[], signal: AbortSignal) => Promise<boolean>} */
  async #findBetter(choices, known, knownVideo, signal) {
    let failures = known;
    let left = choices;
    for (;;) {
      left = left.filter((choice) => mayRecover(failures.get(choice)?.trouble));
      if (!left.length) return false;
      await this.host.wait(PROBE_DELAYS[Math.min(this.#probes, PROBE_DELAYS.length - 1)], signal);
      this.#probes += 1;
      failures = new Map();
      for (const choice of left) {
        if (isRuledOut(choice, failures)) continue;
        const probe = childOf(signal);
        const outcome = await this.host.attempt(choice, probe.signal, { isProbe: true, knownVideo, started: () => probe.abort() });
        probe.abort();
        signal.throwIfAborted();
        const isBlocked = outcome.trouble.elsewhere && !COMMON_CAUSES.has(outcome.trouble.kind);
        this.host.blockedAt(choice.name).text = isBlocked ? String(Date.now()) : '';
        if (outcome.hasWorked) return true;
        failures.set(choice, outcome);
      }
    }
  }
}

/** @type {(choice: Choice, failures: Map<Choice, Outcome>) => boolean} */
const isRuledOut = ({ rendition }, failures) => [...failures].some(([other, { trouble }]) => other.rendition === rendition && COMMON_CAUSES.has(trouble.kind));

/** A node that is starting may report a protocol as off. */
const mayRecover = (/** @type {Trouble | undefined} */ trouble) => !trouble || trouble.kind === 'off' || !(trouble.isLasting || trouble.kind === 'undecodable');

/** Ranks failures by how little they tell the viewer. */
function vagueness(/** @type {Trouble} */ { kind, needsLogin, codecs, elsewhere }) {
  const isSpecific = !elsewhere && kind !== 'off' && kind !== 'incapable';
  return [COMMON_CAUSES.has(kind), needsLogin, codecs.length > 0, isSpecific, kind !== 'off', true].indexOf(true);
}
