// TypeScript declarations for <weft-player>. The HLS port serves this file as /weft-player.d.ts.

export type WeftPlayerState = 'stopped' | 'connecting' | 'playing' | 'paused' | 'waiting' | 'refused';

/** Later releases may add codes. Treat an unknown one according to `state`. */
export type WeftPlayerCode =
  | 'stopped' | 'connecting' | 'playing' | 'paused'
  | 'starting' | 'notLive' | 'offline' | 'stalled' | 'disconnected' | 'notFound' | 'invalidSource'
  | 'loginNeeded' | 'loginRefused' | 'tokenInvalid' | 'throttled'
  | 'tooManyViewers' | 'busy' | 'shuttingDown' | 'noResponse' | 'originRefused' | 'protocolOff'
  | 'insecure' | 'blockedByPolicy' | 'unplayable' | 'decodeFailed' | 'browserUnsupported' | 'error';

/** A message of timed data. It is the `detail` of the event `data`. */
export interface WeftMessage {
  name: string;
  /** RFC 3339. */
  date: string;
  /** In seconds. */
  duration?: number;
  language?: string;
  data?: unknown;
  /** A payload of bytes. */
  base64?: string;
}

export interface WeftPlayerElement extends HTMLElement {
  /** The URL of a path on the HLS port. */
  src: string;
  controls: boolean;
  /** Such as `websocket hls`. */
  transports: string;
  smallRendition: string;
  noAudio: boolean;
  nodes: string;
  /** Turns on `frameDate`, captions and the event `data`. */
  timedData: boolean;
  /** Like `timedData`, and also shows the CEA-608 captions within live video. */
  closedCaptions: boolean;
  /** The audio language, such as `es`. If the stream lacks it, its first audio track plays. */
  language: string;
  /** The seconds by which live video waits for late messages, up to 4. */
  delay: string;
  /** Plays from this date, in RFC 3339 or milliseconds since 1970. The players of a page with the same date stay in step. */
  from: string;
  /** The value of the header, such as `Bearer TOKEN`. */
  authorization: string;

  /** The event `statechange` fires when `state`, `code`, `transport`, `message` or `languages` changes, and when
   * `earliestDate` becomes or ceases to be null. */
  readonly state: WeftPlayerState;
  /** The state with its cause, for a page that has its own texts. */
  readonly code: WeftPlayerCode;
  /** Why nothing plays, in English. */
  readonly message: string;
  /** Empty while none is in use. */
  readonly transport: string;
  readonly video: HTMLVideoElement;
  readonly paused: boolean;
  /** The audio languages of what is playing. Empty unless there are several. */
  readonly languages: string[];
  /** The date of the frame that is shown, in milliseconds since 1970. */
  readonly frameDate: number | null;
  /** The date that is paused or replayed, likewise. Null while the player is live. */
  readonly currentDate: number | null;
  /** The oldest date that the controls offer. Null unless the player can rewind. */
  readonly earliestDate: number | null;

  play(): void;
  pause(): void;
  /** Has no effect while `earliestDate` is null. A date within the last 5 s goes live. */
  seek(date: number | Date): void;
  goLive(): void;
  /** Connects again, even after a refusal. */
  reload(): void;
}

declare global {
  interface HTMLElementTagNameMap {
    'weft-player': WeftPlayerElement;
  }
}
