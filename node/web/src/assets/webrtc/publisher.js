// @ts-check
// Publishes a camera, a screen, or any other MediaStream to a path over WebRTC (WHIP). To embed it:
//
//     <script src="http://HOST:8889/publisher.js"></script>
//     <script>
//       const publisher = new WeftPublisher({
//         url: 'http://HOST:8889/cam/whip',           // default: ./whip
//         nodes: ['http://OTHER:8889'],               // other nodes, tried when this one fails
//         user: '', pass: '', token: '',              // if the path requires them
//         stream: await navigator.mediaDevices.getUserMedia({ video: true, audio: true }),
//         videoCodec: 'h264', audioCodec: 'opus',     // preferred codecs: h264, h265, vp8, vp9, av1; opus, g722, pcmu, pcma
//         videoBitrate: 2000, audioBitrate: 64,       // maximum, in kbit/s
//         simulcast: false,                           // also send the video at a half and a quarter of its size
//         onConnected: () => {},                      // called when the connection is established
//         onError: (message) => {},                   // a message to show to the user
//         onState: (state, message) => {},            // connecting, connected, playing, quiet, waiting, failed, closed
//       });
//       // publisher.close() stops publishing and publisher.start() restarts it. The caller still owns the stream.
//     </script>
//
// It reconnects automatically: first after 200 ms, then every 2 s, backing off to at most 15 s. It notifies the node when the
// page is closed. Only rejected credentials are final (`failed`).

/** @import { SessionOptions } from './session.js' */
import { Trouble } from '../common/trouble.js';
import { sum } from './connection.js';
import { WeftSession } from './session.js';

/**
 * Returns the browser's codecs of one kind with the preferred one first. Auxiliary codecs such as RTX are kept.
 * @param {string} kind
 * @param {string} wanted
 */
function inOrder(kind, wanted) {
  const { codecs } = RTCRtpSender.getCapabilities(kind) || { codecs: [] };
  const isWanted = (/** @type {RTCRtpCodec} */ { mimeType }) => mimeType.toLowerCase() === `${kind}/${wanted.toLowerCase()}`;
  return [...codecs.filter(isWanted), ...codecs.filter((codec) => !isWanted(codec))];
}

/**
 * Sets Opus stereo and the maximum bitrate in the answer, which configures the encoder (RFC 7587 section 6.1).
 * @param {string} sdp
 * @param {boolean} isStereo
 * @param {number} [kilobits]
 */
function withOpus(sdp, isStereo, kilobits) {
  const [, type] = sdp.match(/^a=rtpmap:(\d+) opus\/48000\/2/im) || [];
  if (type === undefined) return sdp;
  const wanted = [...(isStereo ? ['stereo=1'] : []), ...(kilobits ? [`maxaveragebitrate=${kilobits * 1000}`] : [])];
  const fmtp = new RegExp(`^a=fmtp:${type} (.*)$`, 'm');
  const [, said] = sdp.match(fmtp) || [];
  if (said === undefined) return wanted.length ? sdp.replace(/^a=rtpmap:\d+ opus.*$/im, (line) => `${line.trim()}\r\na=fmtp:${type} ${wanted.join(';')}`) : sdp;
  const kept = said.trim().split(/; */).filter((one) => !wanted.some((other) => one.split('=')[0] === other.split('=')[0]));
  return sdp.replace(fmtp, `a=fmtp:${type} ${[...kept, ...wanted].join(';')}\r`);
}

// ---- The publisher

/** The simulcast layers (RFC 8853), best first, and the share of the video bitrate that each may use. */
const LAYERS = [{ rid: 'h', scaleResolutionDownBy: 1 }, { rid: 'm', scaleResolutionDownBy: 2 }, { rid: 'l', scaleResolutionDownBy: 4 }];
const LAYER_SHARES = [1, 0.35, 0.12];

/**
 * Browsers send no layer below 240 × 135, and players would wait for one that is announced.
 * @param {MediaStreamTrack} track
 */
function layersOf(track) {
  const { width = 0, height = 0 } = track.getSettings();
  return LAYERS.filter(({ scaleResolutionDownBy: divisor }) => divisor === 1 || !width || (width * height) / divisor ** 2 >= 240 * 135);
}

/**
 * @typedef {object} PublisherOptions
 * @property {MediaStream} stream
 * @property {string} [videoCodec] the preferred codec
 * @property {string} [audioCodec]
 * @property {number} [videoBitrate] the maximum, in kbit/s
 * @property {number} [audioBitrate]
 * @property {boolean} [simulcast]
 * @property {() => void} [onConnected] called when the connection is established
 */

export class WeftPublisher extends WeftSession {
  /** @param {SessionOptions & PublisherOptions} options */
  constructor(options) {
    const { stream } = options;
    /** @type {Record<string, number | undefined>} */
    const limits = { video: options.videoBitrate, audio: options.audioBitrate };
    /** @type {Record<string, string | undefined>} */
    const preferred = { video: options.videoCodec, audio: options.audioCodec };
    const isStereo = stream.getAudioTracks().some((track) => track.getSettings().channelCount === 2);
    super({
      kind: 'whip',
      patience: new Trouble('Connected', { more: 'Waiting for the server…' }),
      silence: new Trouble('The server has stopped responding'),

      async prepare(pc) {
        for (const track of stream.getTracks()) {
          const layers = options.simulcast && track.kind === 'video' ? { sendEncodings: layersOf(track) } : {};
          const transceiver = pc.addTransceiver(track, { direction: 'sendonly', streams: [stream], ...layers });
          const wanted = (preferred[track.kind] || '').split('/')[0];
          if (wanted && transceiver.setCodecPreferences) transceiver.setCodecPreferences(inOrder(track.kind, wanted));
        }
      },

      editOffer: (sdp) => sdp,
      editAnswer: (sdp) => withOpus(sdp, isStereo, limits.audio),

      async answered(pc) {
        for (const sender of pc.getSenders()) {
          const limit = sender.track && limits[sender.track.kind];
          const parameters = sender.getParameters();
          if (!limit || !parameters.encodings || !parameters.encodings.length) continue;
          parameters.encodings.forEach((encoding, at) => { encoding.maxBitrate = Math.round(limit * 1000 * LAYER_SHARES[at]); });
          await sender.setParameters(parameters);
        }
      },

      /** Counts the server's RTCP feedback and its responses to ICE checks. */
      progress: (stats) => sum(stats, 'candidate-pair', ['bytesReceived', 'responsesReceived']),
    }, {
      ...options,
      onState(state, words, trouble) {
        if (state === 'connected' && options.onConnected) options.onConnected();
        if (options.onState) options.onState(state, words, trouble);
      },
    });
  }
}

window.WeftPublisher = WeftPublisher;
// Keeps pages that embed MediaMTX's publisher working.
window.MediaMTXWebRTCPublisher = window.MediaMTXWebRTCPublisher || WeftPublisher;
