// @ts-check
// The module from which the console takes the player and the timeline.

import { codecName, isVideoName } from '../common/codecs.js';
import { decoded } from '../common/requests.js';
import { WeftPlayer, definePlayer } from '../player/element.js';
import { canFeed } from '../player/mse.js';
import { Recordings } from '../timeline/recordings.js';
import { DATE_FORMATS } from '../timeline/scale.js';
import { Timeline } from '../timeline/timeline.js';

// The API's port has no rewind window, and the console has the timeline.
WeftPlayer.rewinds = false;
definePlayer();

export { DATE_FORMATS, Recordings, Timeline, WeftPlayer, canFeed, codecName, decoded, isVideoName };
