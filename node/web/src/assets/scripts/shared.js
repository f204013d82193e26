// @ts-check
// The module from which the console takes the player and the timeline.

import { codecName, isVideoName } from '../common/codecs.js';
import { WeftPlayer, definePlayer } from '../player/element.js';
import { Timeline } from '../timeline/timeline.js';

definePlayer();

export { Timeline, WeftPlayer, codecName, isVideoName };
