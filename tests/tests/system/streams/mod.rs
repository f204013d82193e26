//! How published streams reach readers: codecs, timestamps, startup and publisher changes.

mod a_strict_reader_is_content;
mod clients_carry_every_codec_unaltered;
mod protocols;
mod readers_measure_the_true_rate;
mod readers_outlive_publishers;
mod readers_share_a_multicast_group;
mod readers_start_at_once_and_stay_live;
mod rtmp_readers_are_refused_and_kicked;
mod rtmp_streams_of_every_shape_keep_their_times;
