// Type declarations for the globals that the page scripts use or define. This file is not served.

interface Window {
  /** The iPhone variant of Media Source Extensions. */
  ManagedMediaSource: typeof MediaSource;

  /** Only Chromium has these in a page. */
  MediaStreamTrackGenerator?: new (init: { kind: 'video' }) => MediaStreamTrack & { writable: WritableStream<VideoFrame> };
  MediaStreamTrackProcessor: new (init: { track: MediaStreamTrack; maxBufferSize: number }) => { readable: ReadableStream };

  /** For embedding. */
  WeftPlayer: unknown;
  WeftSession: unknown;
  WeftReader: unknown;
  WeftPublisher: unknown;
  /** Aliases for compatibility with MediaMTX. */
  MediaMTXWebRTCReader: unknown;
  MediaMTXWebRTCPublisher: unknown;

  /** The instances that the publisher page creates. */
  publisher: import('./webrtc/publisher.js').WeftPublisher | null;
  page: unknown;
}

interface HTMLVideoElement {
  /** The only full screen of an iPhone. */
  webkitEnterFullscreen?(): void;
  /** Only Safari has them. */
  audioTracks?: ArrayLike<{ language: string; enabled: boolean }>;
}
