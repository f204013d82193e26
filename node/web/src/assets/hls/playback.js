// @ts-check
// Plays HLS through Media Source Extensions: chooses and coordinates the tracks.

/** @import { LiveHost } from '../player/live.js' */
/** @import { HlsSession } from './session.js' */
import { isVideo, kindsOf } from '../common/codecs.js';
import { awaitLanguages, findLanguage } from '../common/languages.js';
import { Trouble } from '../common/trouble.js';
import { delay, every } from '../common/waiting.js';
import { Feeder, bufferedRanges, canFeed, openSource } from '../player/mse.js';
import { FrameDates } from '../player/schedule.js';
import { BurstMeter, steerLive } from '../player/steering.js';
import { choose } from './playlist.js';
import { Quality } from './quality.js';
import { VariantSwitch } from './switch.js';
import { Track } from './track.js';

/** Milliseconds between two requests for the renditions that are missing, and for others while the stream has stalled. */
const MISSING_POLL = 4000;
const STALLED_POLL = 1000;

/**
 * Reports which of a stream's codecs are played. One counts as left out if no other of its kind is played.
 * @type {(host: LiveHost, all: string[], played: string[]) => void}
 */
export function reportCodecs(host, all, played) {
  const lacking = all.filter((one) => !played.some((other) => isVideo(other) === isVideo(one)));
  // A playlist does not mention video that HLS cannot carry.
  host.leaveOut(all.some(isVideo) ? lacking : [...lacking, ...host.knownVideo]);
  if (!played.length) throw Trouble.of('unplayable');
  host.signal.throwIfAborted();
  host.report(kindsOf(played));
}

export class HlsPlayback {
  /** @type {Track[]} */
  tracks = [];
  /** The dates that the first track's playlist gives its media. */
  dates = new FrameDates();

  /**
   * @param {LiveHost} host
   * @param {HlsSession} session
   */
  constructor(host, session) {
    this.host = host;
    this.session = session;
    this.video = host.video;
    this.signal = host.signal;
  }

  /** Plays until an error occurs. */
  async run() {
    const { video } = this;
    const list = await this.session.load(this.signal);
    const { qualities, sounds, languages } = choose(list, canFeed, this.host.language);
    const quality = new Quality(qualities, video);
    const track = new Track(this, quality.current.url);
    if (list.renditions) track.variants = new VariantSwitch(quality, this.signal);
    const [isPlayed, sound] = await Promise.all([track.open(), this.firstOf(sounds)]);
    this.tracks = [...(isPlayed ? [track] : []), ...(sound ? [sound] : [])];
    const all = [...list.variants.flatMap(({ codecs }) => codecs), ...track.leftOut.map(({ codec }) => codec)];
    reportCodecs(this.host, all, this.tracks.flatMap(({ codecs }) => codecs));
    this.host.report({ session: this, menu: quality.menu, languages, date: (time) => this.dates.at(time) });
    const tasks = [this.play()];
    if (list.renditions) tasks.push(this.followRenditions(list, quality, track));
    if (list.hasFiller && !languages.length && !all.every(isVideo)) tasks.push(this.followLanguages());
    await Promise.all(tasks);
  }

  /** Offers the languages of a show that follows a filler. Restarts playback if a further one is wanted. */
  async followLanguages() {
    const { host, session, signal } = this;
    const ask = async () => choose(await session.load(signal), canFeed, '').languages;
    const languages = await awaitLanguages(ask, signal);
    host.report({ languages });
    const wanted = findLanguage(languages, host.language);
    if (wanted && wanted !== languages[0]) throw new Trouble('');
  }

  /**
   * Learns of renditions that start. Restarts playback when one has to stand in for the path, or no longer has to.
   * @param {Awaited<ReturnType<HlsSession['load']>>} first
   * @param {Quality} quality
   * @param {Track} track
   */
  async followRenditions(first, quality, track) {
    let [list, asked] = [first, performance.now()];
    while (!this.signal.aborted) {
      await delay(100, this.signal);
      const patienceMs = track.list.blocking ? STALLED_POLL : track.list.target * 2000;
      const isStalled = performance.now() - Math.max(track.advanced, asked) > patienceMs;
      if (!isStalled && (list.renditions === 'all' || performance.now() - asked < MISSING_POLL)) continue;
      list = await this.session.load(this.signal).catch(() => list);
      asked = performance.now();
      if (list.isFallback !== first.isFallback) throw new Trouble('');
      if (list.renditions && !list.isFallback) quality.offer(choose(list, canFeed, this.host.language).qualities);
    }
  }

  /**
   * Returns the first track that this browser can play.
   * @param {URL[]} urls
   */
  async firstOf(urls) {
    for (const url of urls) {
      const track = new Track(this, url);
      if (await track.open()) return track;
    }
    return null;
  }

  async play() {
    const { video, signal, tracks } = this;
    const source = await openSource(this.host);
    for (const track of tracks) track.feeder = new Feeder(source, track.codecs, signal);
    const bursts = new BurstMeter();
    every(100, signal, () => {
      const reserve = (tracks[0].list.holdBack || tracks[0].list.target * 1.5) + this.host.delay;
      const ranges = bufferedRanges(video);
      const burst = bursts.observe(ranges[ranges.length - 1]?.end ?? 0, performance.now() / 1000);
      steerLive(video, ranges, { reserve, skipFrom: reserve + 2 + burst, slowsDown: true });
    });
    await Promise.race(tracks.map((track) => track.run()));
  }
}
