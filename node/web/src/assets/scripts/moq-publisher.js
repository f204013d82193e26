// @ts-check
// Runs the page /{path}/publish of the MoQ port. Query parameters: user, pass, token, standby.

import { encodableCodecs } from '../moq/encoding.js';
import { MoqPublisher } from '../moq/publisher.js';
import { besidePublisher, runPublisherPage } from '../page/publishing.js';

runPublisherPage({
  isSupported: 'WebTransport' in window && 'MediaStreamTrackProcessor' in window,
  hasSimulcast: false,
  codecs: encodableCodecs,
  start: (options) => new MoqPublisher(besidePublisher('moq.json'), options),
});
