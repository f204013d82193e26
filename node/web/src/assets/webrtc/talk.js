// @ts-check
// Talk for `<weft-player>`: publishes the microphone to the path's talk companion with WHIP, in one attempt.

/** @import { LiveHost } from '../player/live.js' */
import { Trouble } from '../common/trouble.js';
import { sum } from './connection.js';
import { WeftSession } from './session.js';

/** @type {(host: Pick<LiveHost, 'signal' | 'url' | 'headers'> & { microphone: MediaStreamTrack, started: () => void }) => Promise<unknown>} */
export const sendTalk = ({ signal, url, headers, microphone, started }) => new Promise((done, fail) => {
  const session = new WeftSession({
    kind: 'whip',
    patience: Trouble.of('connecting'),
    silence: Trouble.of('silent'),
    async prepare(pc) { pc.addTransceiver(microphone, { direction: 'sendonly' }); },
    editOffer: (sdp) => sdp,
    editAnswer: (sdp) => sdp,
    async answered() {},
    progress: (stats) => sum(stats, 'outbound-rtp', ['packetsSent']),
  }, {
    url: url('.talk/whip').href,
    headers,
    onState(state, words, trouble) {
      if (state === 'connected') started();
      if (state === 'waiting' || state === 'failed') fail(trouble);
    },
  });
  signal.addEventListener('abort', () => done(session.close()));
});
