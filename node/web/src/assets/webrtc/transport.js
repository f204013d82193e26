// @ts-check
// WebRTC for `<weft-player>`. The player decides what follows a failure, so the reader tries each node only once.

/** @import { LiveHost } from '../player/live.js' */
import { codecName, isVideoName } from '../common/codecs.js';
import { Trouble } from '../common/trouble.js';
import { sum } from './connection.js';
import { keepLipSync } from './lip-sync.js';
import { WeftReader } from './reader.js';

/** Milliseconds to wait for video after the first audio. */
const VIDEO_WAIT = 1000;

function whepUrl(/** @type {LiveHost} */ { url, language, wantsData }) {
  const whep = url('whep');
  if (language) whep.searchParams.set('language', language);
  if (wantsData) whep.searchParams.set('data', '1');
  return whep;
}

/** @type {(host: LiveHost) => Promise<unknown>} */
export const playWebRtc = (host) => new Promise((_, fail) => {
  if (!window.RTCPeerConnection) throw Trouble.of('incapable');
  const { video, signal, headers, nodes, memory, leaveOut, keepFrame, report, data, delay } = host;
  const { href } = whepUrl(host);
  const [endpoint, ...others] = memory.get(href) ?? [href, ...nodes ?? []];
  let stream = new MediaStream();
  let frames = 0;
  const hasVideo = () => stream.getVideoTracks().length > 0;
  const show = () => {
    if (signal.aborted || !stream.active) return;
    report({ hasVideo: hasVideo(), hasAudio: stream.getAudioTracks().length > 0 });
    if (video.srcObject !== stream) video.srcObject = stream;
  };
  // The last frame stays until new video arrives or none is expected.
  const trackAdded = () => (hasVideo() ? show() : setTimeout(show, VIDEO_WAIT));
  const reader = new WeftReader({
    url: endpoint,
    nodes: others,
    staysOnNode: !nodes,
    headers,
    element: video,
    delay,
    onLeftOut(codecs) {
      // The list also has the further layers of a video, and the other languages of audio, that is played.
      const received = reader.connection?.getTransceivers().filter(({ currentDirection }) => currentDirection === 'recvonly');
      const gets = (/** @type {string} */ kind) => received?.some(({ receiver }) => receiver.track.kind === kind);
      leaveOut(codecs.filter((codec) => !gets(isVideoName(codecName(codec)) ? 'video' : 'audio')));
    },
    onLanguages: (languages) => report({ languages }),
    onRoundFailed: fail,
    onTracks(next) { stream = next; },
    onTrack({ track }) {
      if (track.muted) track.addEventListener('unmute', trackAdded);
      else trackAdded();
    },
    onData: (line, label) => label === 'data' && data?.readLine(String(line)),
    onStats(stats) { frames = sum(stats, 'inbound-rtp', [hasVideo() ? 'framesDecoded' : 'packetsReceived']); },
    onState(state) {
      if (state !== 'waiting') return;
      // Browsers paint black once the stream has ended.
      keepFrame();
      video.srcObject = null;
    },
  });
  signal.addEventListener('abort', () => {
    memory.set(href, reader.endpoints);
    reader.close();
  });
  report({ session: reader, frames: () => frames });
  // With a delay, both tracks have the time to meet.
  if (!delay) keepLipSync(() => reader.connection, () => !video.paused && !video.muted, signal).catch(fail);
});
