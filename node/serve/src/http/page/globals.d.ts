// Type declarations for the globals that the page scripts define. This file is not served.

interface Window {
  /** The iPhone variant of Media Source Extensions. */
  ManagedMediaSource: typeof MediaSource;

  /** The player of the HLS page. */
  player: Player;

  /** For embedding. */
  WeftPlayer: typeof WeftPlayer;
  WeftSession: typeof WeftSession;
  WeftReader: typeof WeftReader;
  WeftPublisher: typeof WeftPublisher;
  /** Aliases for compatibility with MediaMTX. */
  MediaMTXWebRTCReader: typeof WeftReader;
  MediaMTXWebRTCPublisher: typeof WeftPublisher;

  /** The instances that the WebRTC pages create. */
  reader: WeftReader;
  publisher: WeftPublisher | null;
  page: PublisherPage;
}
