// @ts-check
// Follows one media playlist. It requests each part in advance (blocking reload, preload hint) and appends it to the track's
// source buffer.

/** @import { Described } from '../common/mp4.js' */
/** @import { Feeder } from '../player/mse.js' */
/** @import { HlsPlayback } from './playback.js' */
/** @import { Media, Segment } from './playlist.js' */
/** @import { VariantSwitch } from './switch.js' */
import { isVideo } from '../common/codecs.js';
import { blank, decodingTime, describeTracks } from '../common/mp4.js';
import { Trouble } from '../common/trouble.js';
import { canFeed } from '../player/mse.js';
import { get, loadPlaylist } from './requests.js';

/** @typedef {{ url: URL, segment: Segment, isPart: boolean }} Next */

export class Track {
  /** @type {Media} */
  list = { segments: [], target: 1, holdBack: 0, blocking: false, independent: false, hint: null };
  /** The segment number and part index to load next. */
  number = 0;
  part = 0;
  /** Parts appended so far. */
  parts = 0;
  /** @type {string | undefined} */
  map;
  /** The codecs being played. @type {string[]} */
  codecs = [];
  /** The tracks that this browser cannot play. @type {Described[]} */
  leftOut = [];
  /** The track at whose frames the server cuts segments and parts. @type {Described | undefined} */
  leading;
  init = new Uint8Array();
  /** @type {Feeder | null} */
  feeder = null;
  /** @type {{ href: string, bytes: Promise<ArrayBuffer | null> } | null} */
  preloaded = null;
  /** Set for the video of a path with renditions. @type {VariantSwitch | null} */
  variants = null;
  /** When the track last had something to load, in milliseconds. */
  advanced = performance.now();
  /** Set after a switch, until the new variant has passed the frame that is shown. */
  hasSwitched = false;

  /**
   * @param {HlsPlayback} player
   * @param {URL} url
   */
  constructor(player, url) {
    this.player = player;
    this.url = url;
  }

  /** Detects the codecs and picks a start position. Returns whether this browser can play any of them. */
  async open() {
    await this.reload(false);
    this.begin();
    await this.describe((await this.upcoming()).segment);
    return this.codecs.length > 0;
  }

  /** Loads and appends media until an error occurs. */
  async run() {
    const { feeder } = this;
    if (!feeder) return;
    await feeder.append(this.init);
    for (;;) {
      const { url, segment, isPart } = await this.upcoming();
      if (segment.map && segment.map.pathname !== this.map) await this.change(feeder, segment);
      const bytes = new Uint8Array(await this.load(url));
      this.player.host.data?.readMp4(bytes);
      if (this === this.player.tracks[0]) this.noteDate(segment, bytes);
      blank(bytes, this.leftOut.map(({ id }) => id));
      await (this.hasSwitched ? this.appendAfterSwitch(feeder, bytes) : feeder.append(bytes));
      if (isPart) this.part += 1;
      else this.go(this.number + 1, 0);
      if (isPart) this.parts += 1;
    }
  }

  /**
   * A segment's date is that of its first decoding time. Playback may start in a later part, which counts on from there.
   * @param {Segment} segment
   * @param {Uint8Array} bytes the part that is next, or the whole segment
   */
  noteDate({ date, parts }, bytes) {
    if (!date || !this.leading || (this.part > 0 && !parts[this.part]?.independent)) return;
    const time = decodingTime(bytes, this.leading);
    const passed = parts.slice(0, this.part).reduce((seconds, part) => seconds + part.duration, 0);
    if (time !== null) this.player.dates.add(time, date + passed * 1000);
  }

  /** @param {boolean} wait whether to wait for the next part */
  async reload(wait) {
    this.list = await loadPlaylist(this.url, this.player.signal, wait ? this : null);
    if (this.list.segments.some((one) => one.url && one.url.pathname.endsWith('.ts'))) {
      throw Trouble.of('unplayable', { more: 'The server sends MPEG-TS, which this browser cannot play. Set hlsVariant to lowLatency or fmp4 on the server.' });
    }
  }

  /** Moves to the latest start position that is far enough from the live edge. */
  begin() {
    const { segments, holdBack, target } = this.list;
    if (!segments.length) throw Trouble.of('beginning');
    const wanted = (holdBack || target * 1.5) + this.player.host.delay;
    let length = 0;
    for (const segment of [...segments].reverse()) {
      for (let part = segment.parts.length - 1; part >= 0; part -= 1) {
        length += segment.parts[part].duration;
        if (length >= wanted && segment.parts[part].independent) return this.go(segment.number, part);
      }
      if (segment.parts.length === 0) length += segment.duration;
      const dependent = segment.parts.length > 0 && !segment.parts[0].independent;
      if (length >= wanted && !segment.gap && !dependent && (segment.url || segment.parts.length)) return this.go(segment.number, 0);
    }
    return this.go(segments[0].number, 0);
  }

  /**
   * @param {number} number
   * @param {number} part
   */
  go(number, part) {
    Object.assign(this, { number, part });
  }

  /** Waits until the playlist lists the next part or segment, and returns it. */
  async upcoming() {
    for (;;) {
      const next = this.next();
      const other = this.variants && this.feeder && await this.variants.step(this);
      if (other) {
        Object.assign(this, other, { preloaded: null, hasSwitched: true });
        continue;
      }
      if (next) {
        this.advanced = performance.now();
        return next;
      }
      const last = this.list.segments[this.list.segments.length - 1];
      // The stream has restarted.
      if (this.number > last.number + 2) throw new Trouble('');
      this.preload();
      await this.reload(true);
    }
  }

  /**
   * A browser that is given new video for the time it shows skips to the keyframe after it. A seek makes it decode from the
   * one before.
   * @param {Feeder} feeder
   * @param {Uint8Array<ArrayBuffer>} bytes
   */
  async appendAfterSwitch(feeder, bytes) {
    const { video } = this.player;
    await feeder.append(bytes);
    if (feeder.end < video.currentTime + 0.1) return;
    this.hasSwitched = false;
    if (this.variants && this.variants.wasLate) video.currentTime += 0.001;
  }

  /** @returns {Next | null} */
  next() {
    const { segments } = this.list;
    if (segments.length && this.number < segments[0].number) this.begin();
    const segment = segments.find((one) => one.number === this.number);
    if (!segment) return null;
    if (segment.gap || (segment.url && this.part > 0 && this.part >= segment.parts.length)) {
      this.go(this.number + 1, 0);
      return this.next();
    }
    const part = segment.parts[this.part];
    if (part && part.gap) {
      this.part += 1;
      return this.next();
    }
    if (part) return { url: part.url, segment, isPart: true };
    return segment.url && { url: segment.url, segment, isPart: false };
  }

  /**
   * @param {URL} url
   * @returns {Promise<ArrayBuffer>}
   */
  async load(url) {
    if (this.preloaded && this.preloaded.href === url.href) {
      const { bytes } = this.preloaded;
      this.preloaded = null;
      const early = await bytes;
      if (early) return early;
    }
    return this.fetch(url);
  }

  /** @param {URL} url */
  async fetch(url) {
    const response = await get(url, this.player.signal);
    return this.variants ? this.variants.quality.download(response) : response.arrayBuffer();
  }

  /** Requests the hinted part in advance. */
  preload() {
    const { hint } = this.list;
    if (!hint || (this.preloaded && this.preloaded.href === hint.href)) return;
    const bytes = this.fetch(hint).catch(() => null);
    this.preloaded = { href: hint.href, bytes };
  }

  /**
   * Loads the segment's initialization segment and removes the tracks that this browser cannot play.
   * @param {Segment} segment
   */
  async describe({ map }) {
    if (!map) throw Trouble.of('beginning');
    this.map = map.pathname;
    this.init = new Uint8Array(await (await get(map, this.player.signal)).arrayBuffer());
    const found = describeTracks(this.init);
    const plays = (/** @type {Described} */ { codec }) => canFeed(codec);
    this.codecs = found.filter(plays).map(({ codec }) => codec);
    this.leading = found.find(({ codec }) => isVideo(codec)) ?? found[0];
    this.leftOut = found.filter((one) => !plays(one));
    blank(this.init, this.leftOut.map(({ id }) => id));
  }

  /**
   * Switches to a new initialization segment. A different set of codecs restarts playback, because decoders cannot handle
   * that change. Only the video of another variant may differ.
   * @param {Feeder} feeder
   * @param {Segment} segment
   */
  async change(feeder, segment) {
    const families = () => this.codecs.map((codec) => codec.split('.')[0]).sort().join();
    const before = families();
    await this.describe(segment);
    if (families() !== before && !this.hasSwitched) throw new Trouble('');
    feeder.changeCodecs(this.codecs);
    await feeder.append(this.init);
  }
}
