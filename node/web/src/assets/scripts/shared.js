// @ts-check
// The module from which the console takes the player and the timeline.

import { codecName, isVideoName } from '../common/codecs.js';
import { WeftPlayer, definePlayer } from '../player/element.js';
import { canFeed } from '../player/mse.js';
import { Recordings } from '../timeline/recordings.js';
import { Timeline } from '../timeline/timeline.js';

definePlayer();

export { Recordings, Timeline, WeftPlayer, canFeed, codecName, isVideoName };
