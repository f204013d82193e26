// @ts-check
// /publisher.js defines `WeftPublisher`.
//
// With the `data-page` attribute, this script also runs the page /{path}/publish. Query parameters: nodes (comma-separated),
// user, pass, token.

/** @import { Figures, PublishOptions } from '../page/publishing.js' */
import { IS_PAGE } from '../common/requests.js';
import { besidePublisher, runPublisherPage } from '../page/publishing.js';
import { sum } from '../webrtc/connection.js';
import { WeftPublisher } from '../webrtc/publisher.js';

/** @type {(publisher: WeftPublisher) => Promise<Figures | null>} */
async function figures({ connection }) {
  if (connection?.connectionState !== 'connected') return null;
  const stats = [...(await connection.getStats()).values()];
  const layers = stats.filter((one) => one.type === 'outbound-rtp' && one.kind === 'video');
  const [largest] = layers.sort((a, b) => (b.frameWidth || 0) - (a.frameWidth || 0));
  const pair = stats.find((one) => one.type === 'candidate-pair' && one.nominated && 'currentRoundTripTime' in one);
  return {
    connection,
    bytes: sum(stats, 'outbound-rtp', ['bytesSent']),
    width: largest?.frameWidth,
    height: largest?.frameHeight,
    frameRate: largest?.framesPerSecond,
    roundTripSeconds: pair?.currentRoundTripTime,
  };
}

function start(/** @type {PublishOptions} */ options) {
  const nodes = (new URLSearchParams(location.search).get('nodes') || '').split(',').filter(Boolean);
  const publisher = new WeftPublisher({ ...options, url: besidePublisher('whip').href, nodes });
  window.publisher = publisher;
  return {
    figures: () => figures(publisher),
    close() {
      publisher.close();
      window.publisher = null;
    },
  };
}

async function codecs(/** @type {'video' | 'audio'} */ kind) {
  const known = RTCRtpSender.getCapabilities(kind)?.codecs ?? [];
  return known.map(({ mimeType }) => mimeType.toLowerCase().split('/')[1]);
}

if (IS_PAGE) runPublisherPage({ isSupported: Boolean(window.RTCPeerConnection), hasSimulcast: true, codecs, start });
