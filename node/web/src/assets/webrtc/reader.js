// @ts-check
// Plays a path over WebRTC (WHEP). To embed it:
//
//     <video id="video" muted autoplay playsinline></video>
//     <script src="http://HOST:8889/reader.js"></script>
//     <script>
//       const reader = new WeftReader({
//         url: 'http://HOST:8889/cam/whep',           // default: ./whep
//         nodes: ['http://OTHER:8889'],               // other nodes, tried when this one fails
//         user: '', pass: '', token: '',              // if the path requires them
//         element: document.getElementById('video'),  // limits the rendition to this element's size
//         onTracks: (stream) => { document.getElementById('video').srcObject = stream; },
//         onTrack: (event) => {},                     // alternatively, one RTCTrackEvent per track
//         onData: (data, label) => {},                // KLV as ArrayBuffers; with ?data=1, timed data as JSON
//         onLeftOut: (codecs) => {},                  // the stream's codecs that this browser does not support
//         onLanguages: (tags) => {},                  // the choices for ?language=, if there are several
//         onError: (message) => {},                   // a message to show to the user
//         onState: (state, message) => {},            // connecting, connected, playing, quiet, waiting, failed, closed
//       });
//       // reader.close() stops playback and reader.start() restarts it.
//     </script>
//
// It reconnects automatically: first after 200 ms, then every 2 s, backing off to at most 15 s. It notifies the node when the
// page is closed. Only rejected credentials are final (`failed`). `onTracks` is called once per connection, when the first
// media arrives; later tracks are added to the same stream.

/** @import { SessionOptions } from './session.js' */
import { Trouble } from '../common/trouble.js';
import { sum } from './connection.js';
import { WeftSession } from './session.js';

// ---- Codecs that browsers support but do not offer

/**
 * Multichannel Opus in the channel order of RFC 7845 section 5.1.1.2: `[channels, mapping, streams, coupled streams]`.
 * @type {Hidden[]}
 */
const SURROUND = [
  [3, '0,2,1', 2, 1], [4, '0,1,2,3', 2, 2], [5, '0,4,1,2,3', 3, 2],
  [6, '0,4,1,2,3,5', 4, 2], [7, '0,4,1,2,3,5,6', 4, 3], [8, '0,6,1,2,3,4,5,7', 5, 3],
].map(([channels, mapping, streams, coupled]) => ({
  name: `multiopus/48000/${channels}`,
  fmtp: `channel_mapping=${mapping};num_streams=${streams};coupled_streams=${coupled}`,
}));
/** Codec families. A browser that supports one member supports all. @type {Hidden[][]} */
const HIDDEN = [
  SURROUND,
  ['PCMU/8000/2', 'PCMA/8000/2'].map((name) => ({ name })),
  [8000, 16000, 32000, 48000].flatMap((rate) => [`L16/${rate}`, `L16/${rate}/2`]).map((name) => ({ name })),
];

/** @typedef {{ name: string, fmtp?: string }} Hidden */

const taken = (/** @type {string} */ sdp) => new Set([...sdp.matchAll(/^a=rtpmap:(\d+)/gm)].map(([, type]) => Number(type)));

/**
 * Adds codecs to the first audio section, using free payload types from 35 to 63 and 96 to 127 (RFC 8829, RFC 5761).
 * @param {string} sdp
 * @param {Hidden[]} codecs
 */
function withCodecs(sdp, codecs) {
  const used = taken(sdp);
  const free = [...Array(128).keys()].filter((type) => ((type >= 35 && type <= 63) || type >= 96) && !used.has(type));
  const added = codecs.slice(0, free.length).map((codec, at) => ({ ...codec, type: free[at] }));
  const sections = sdp.split(/(?=^m=)/m);
  const at = sections.findIndex((section) => section.startsWith('m=audio'));
  if (at < 0 || !added.length) return sdp;
  const lines = added.map(({ type, name, fmtp }) => `a=rtpmap:${type} ${name}\r\n${fmtp ? `a=fmtp:${type} ${fmtp}\r\n` : ''}`);
  sections[at] = sections[at].replace(/^m=.*/, (line) => [line, ...added.map(({ type }) => type)].join(' ')) + lines.join('');
  return sections.join('');
}

/**
 * Enables Opus stereo, which browsers otherwise downmix to mono (RFC 7587 section 6.1).
 * @param {string} sdp
 */
function withStereo(sdp) {
  const [, type] = sdp.match(/^a=rtpmap:(\d+) opus\/48000\/2/im) || [];
  if (type === undefined) return sdp;
  return sdp.replace(new RegExp(`^a=fmtp:${type} .*`, 'm'), (line) => (/;? *stereo=/.test(line) ? line : `${line};stereo=1;sprop-stereo=1`));
}

/** Without this extension, the server cannot limit how long the browser buffers a video that has no audio. */
const withoutPlayoutDelay = (/** @type {string} */ sdp) => sdp.replace(/^a=extmap:.*\/playout-delay\r\n/gm, '');

/**
 * Whether the browser can offer these codecs and accepts an answer with only the last one.
 * @param {Hidden[]} codecs
 */
async function areSupported(codecs) {
  const pc = new RTCPeerConnection();
  try {
    pc.addTransceiver('audio', { direction: 'recvonly' });
    const { sdp = '' } = await pc.createOffer();
    const offer = withCodecs(sdp, codecs);
    const { name, fmtp } = codecs[codecs.length - 1];
    const type = [...taken(offer)].filter((one) => !taken(sdp).has(one)).pop();
    await pc.setLocalDescription({ type: 'offer', sdp: offer });
    await pc.setRemoteDescription({ type: 'answer', sdp: [
      'v=0', 'o=- 1 1 IN IP4 127.0.0.1', 's=-', 't=0 0', `m=audio 9 UDP/TLS/RTP/SAVPF ${type}`, 'c=IN IP4 0.0.0.0', 'a=mid:0',
      'a=ice-ufrag:none', 'a=ice-pwd:nobodynobodynobodynobody', `a=fingerprint:sha-256 ${Array(32).fill('00').join(':')}`,
      'a=setup:active', 'a=rtcp-mux', 'a=sendonly', `a=rtpmap:${type} ${name}`, ...(fmtp ? [`a=fmtp:${type} ${fmtp}`] : []), '',
    ].join('\r\n') });
    return true;
  } catch {
    return false;
  } finally {
    pc.close();
  }
}

/** @type {Promise<Hidden[]> | null} */
let known = null;
/** Returns the hidden codecs that this browser supports. The result is cached. */
const hiddenCodecs = () => {
  known = known || Promise.all(HIDDEN.map(async (family) => (await areSupported(family) ? family : []))).then((all) => all.flat());
  return known;
};

// ---- The reader

/**
 * @typedef {object} ReaderOptions
 * @property {Element} [element]
 * @property {number} [delay] the seconds for which the browser holds media back
 * @property {(stream: MediaStream) => void} [onTracks]
 * @property {(event: RTCTrackEvent) => void} [onTrack]
 * @property {(data: ArrayBuffer | string, label: string) => void} [onData]
 * @property {(event: RTCDataChannelEvent) => void} [onDataChannel]
 * @property {(stats: any[]) => void} [onStats]
 */

export class WeftReader extends WeftSession {
  /** @param {SessionOptions & ReaderOptions} [options] */
  constructor(options = {}) {
    /** @type {Hidden[]} */
    let codecs = [];
    /** @type {MediaStream | null} */
    let stream = null;
    super({
      kind: 'whep',
      element: options.element,
      patience: Trouble.of('beginning'),
      silence: Trouble.of('still'),

      async prepare(pc) {
        stream = new MediaStream();
        pc.addTransceiver('video', { direction: 'recvonly' });
        pc.addTransceiver('audio', { direction: 'recvonly' });
        // The offer only has a section for the server's data channels if this end creates one.
        pc.createDataChannel('');
        const own = stream;
        pc.ontrack = ({ track, receiver }) => {
          if (options.delay) receiver.jitterBufferTarget = options.delay * 1000;
          // Add tracks only once they have media: a video track without frames would block the audio.
          const come = () => {
            own.addTrack(track);
            if (own.getTracks().length === 1 && own === stream && options.onTracks) options.onTracks(own);
          };
          if (track.muted) track.addEventListener('unmute', come, { once: true });
          else come();
        };
        if (options.onTrack) pc.addEventListener('track', options.onTrack);
        pc.ondatachannel = (event) => {
          event.channel.binaryType = 'arraybuffer';
          event.channel.onmessage = ({ data }) => { if (options.onData) options.onData(data, event.channel.label); };
          if (options.onDataChannel) options.onDataChannel(event);
        };
        codecs = await hiddenCodecs();
      },

      editOffer: (sdp) => withCodecs(withStereo(options.delay ? withoutPlayoutDelay(sdp) : sdp), codecs),
      editAnswer: (sdp) => sdp,
      async answered() {},
      progress(stats) {
        options.onStats?.(stats);
        return sum(stats, 'inbound-rtp', ['packetsReceived']);
      },
    }, options);
  }
}

window.WeftReader = WeftReader;
// Keeps pages that embed MediaMTX's reader working.
window.MediaMTXWebRTCReader = window.MediaMTXWebRTCReader || WeftReader;
