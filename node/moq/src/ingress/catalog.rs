//! Reads a publisher's catalog, which is that of hang or else that of MSF.

use std::pin::pin;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::{Either, select};
use hang::catalog::Container;
use moq_msf::Packaging;
use moq_net::{broadcast, track};
use weft_proto::media::{Kind, Language};
use weft_proto::mp4::DecoderConfig;

use super::IngressError;
use crate::data::DATA_TRACK;
use crate::limits::CATALOG_BYTES_MAX;

/// The fields of a catalog's entry that decide how its track is read.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CatalogTrack {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) container: Container,
    pub(super) decoder: DecoderConfig,
    pub(super) language: Option<Language>,
}

pub(super) enum CatalogReader {
    Hang(Box<hang::catalog::Consumer>),
    Msf(Box<track::Ordered>),
}

impl CatalogReader {
    /// Returns the reader with its first catalog. Some publishers accept a subscription before they know of its track,
    /// so both are tried at once.
    pub(super) async fn open(broadcast: &broadcast::Consumer) -> Result<(Self, Vec<CatalogTrack>), IngressError> {
        let subscribe = async |name| {
            let subscription = hang::Catalog::default_subscription();
            broadcast.track(name).map_err(unreadable)?.subscribe(subscription).await.map_err(unreadable)
        };
        let first = async |mut reader: Self| {
            let tracks = reader.next().await?;
            Ok((reader, tracks))
        };
        let hang = async {
            let track = subscribe(hang::Catalog::DEFAULT_NAME).await?;
            first(Self::Hang(Box::new(hang::catalog::Consumer::new(track)))).await
        };
        let msf = async {
            // Hang's catalog says more, so it gets a head start.
            tokio::time::sleep(super::HANG_HEAD_START).await;
            first(Self::Msf(Box::new(subscribe(moq_msf::DEFAULT_NAME).await?.ordered()))).await
        };
        let (of_hang, of_msf) = match select(pin!(hang), pin!(msf)).await {
            Either::Left((Ok(found), _)) | Either::Right((Ok(found), _)) => return Ok(found),
            Either::Left((of_hang, msf)) => (of_hang, msf.await),
            Either::Right((of_msf, hang)) => (hang.await, of_msf),
        };
        match (of_hang, of_msf) {
            // Either may only say that the publisher has no such catalog.
            (Err(IngressError::Unusable(of_hang)), Err(IngressError::Unusable(of_msf))) => {
                Err(IngressError::Unusable(format!("hang: {of_hang}; MSF: {of_msf}")))
            }
            (Err(_), Ok(found)) => Ok(found),
            (of_hang, _) => of_hang,
        }
    }

    /// Waits for the next catalog.
    pub(super) async fn next(&mut self) -> Result<Vec<CatalogTrack>, IngressError> {
        match self {
            Self::Hang(reader) => Ok(of_hang(reader.next().await.map_err(unreadable)?.ok_or(IngressError::Finished)?)),
            Self::Msf(track) => {
                // The first frame of a group is a whole catalog.
                let mut group = track.next_group().await.map_err(unreadable)?.ok_or(IngressError::Finished)?;
                let frame = group.read_frame().await.map_err(unreadable)?.ok_or_else(|| unreadable("it is empty"))?;
                if frame.payload.len() > CATALOG_BYTES_MAX {
                    return Err(unreadable("it has over 1 MB"));
                }
                Ok(of_msf(serde_json::from_slice(&frame.payload).map_err(unreadable)?))
            }
        }
    }
}

fn unreadable(error: impl std::fmt::Display) -> IngressError {
    IngressError::Unusable(format!("cannot read the catalog: {error}"))
}

/// Leaves out the tracks of other broadcasts. The best video comes first, because that is what most readers get.
fn of_hang(catalog: hang::Catalog) -> Vec<CatalogTrack> {
    let mut tracks = Vec::new();
    for (name, config) in catalog.video.ranked().filter(|(_, config)| config.broadcast.is_none()) {
        let codec = config.codec.to_string();
        let decoder = DecoderConfig { codec, description: config.description.clone(), ..DecoderConfig::default() };
        let container = config.container.clone();
        tracks.push(CatalogTrack { name: name.clone(), kind: Kind::Video, container, decoder, language: None });
    }
    for (name, config) in catalog.audio.renditions.into_iter().filter(|(_, config)| config.broadcast.is_none()) {
        let decoder = DecoderConfig {
            codec: config.codec.to_string(),
            description: config.description,
            sample_rate: config.sample_rate,
            channels: config.channel_count.try_into().unwrap_or(0),
        };
        // A label is free text, and any three letters would pass for a language.
        let language = config.label.filter(|label| label.len() == 2).and_then(|label| Language::named(&label));
        tracks.push(CatalogTrack { name, kind: Kind::Audio, container: config.container, decoder, language });
    }
    if catalog.json.tracks.contains_key(DATA_TRACK) {
        tracks.push(CatalogTrack {
            name: DATA_TRACK.to_owned(),
            kind: Kind::Data,
            container: Container::Legacy,
            decoder: DecoderConfig::default(),
            language: None,
        });
    }
    tracks
}

fn of_msf(catalog: moq_msf::Catalog) -> Vec<CatalogTrack> {
    let offered = |track: moq_msf::Track| {
        let init = track.init_data.and_then(|data| STANDARD.decode(data).ok()).map(Bytes::from);
        let container = match track.packaging {
            Packaging::Cmaf => Container::Cmaf { init: init.clone()? },
            Packaging::Loc => Container::Loc,
            Packaging::Legacy => Container::Legacy,
            _ => return None,
        };
        let decoder = DecoderConfig {
            codec: track.codec?,
            description: init,
            sample_rate: track.samplerate.unwrap_or(0),
            channels: track.channel_config.and_then(|channels| channels.parse().ok()).unwrap_or(2),
        };
        let is_audio = track.samplerate.is_some() || track.role == Some(moq_msf::Role::Audio);
        let kind = if is_audio { Kind::Audio } else { Kind::Video };
        Some(CatalogTrack { name: track.name, kind, container, decoder, language: None })
    };
    let mut tracks = Vec::from_iter(catalog.tracks.into_iter().filter_map(offered));
    tracks.sort_by_key(|track| track.kind != Kind::Video);
    tracks
}

#[cfg(test)]
mod tests {
    use moq_net::Timestamp;
    use serde_json::{Map, json};

    use super::*;

    /// Opens a broadcast that has only this catalog.
    async fn open(name: &str, text: String) -> Result<Vec<CatalogTrack>, IngressError> {
        let broadcast = broadcast::Info::new().produce();
        let mut track = broadcast.create_track(name, None).unwrap();
        track.write_frame(Timestamp::ZERO, text).unwrap();
        Ok(CatalogReader::open(&broadcast.consume()).await?.1)
    }

    #[tokio::test(start_paused = true)]
    async fn publisher_may_leave_before_its_catalog() {
        let broadcast = broadcast::Info::new().produce();
        let track = broadcast.create_track(hang::Catalog::DEFAULT_NAME, None).unwrap();
        let leave = async {
            tokio::time::sleep(2 * super::super::HANG_HEAD_START).await;
            track.finish().unwrap();
        };
        let consumer = broadcast.consume();
        let (outcome, ()) = tokio::join!(CatalogReader::open(&consumer), leave);
        assert!(matches!(outcome, Err(IngressError::Finished)));
    }

    fn hang_with(count: usize) -> String {
        let video = json!({"codec": "avc3.42001f", "container": {"kind": "legacy"}});
        let renditions = Map::from_iter((0..count).map(|index| (format!("video{index}"), video.clone())));
        json!({"video": {"renditions": renditions}}).to_string()
    }

    #[tokio::test(start_paused = true)]
    async fn bad_catalogs_are_refused_with_their_cause() {
        let (hang, msf) = (hang::Catalog::DEFAULT_NAME, moq_msf::DEFAULT_NAME);
        assert_eq!(open(hang, hang_with(64)).await.unwrap().len(), 64);
        for (name, text, cause) in [
            (hang, hang_with(65), "renditions"),
            (hang, "<html>".to_owned(), "expected value"),
            (hang, r#"{"video": 7}"#.to_owned(), "invalid type"),
            (hang, "[".repeat(100_000), "recursion limit"),
            (msf, "<html>".to_owned(), "expected value"),
            (msf, " ".repeat(CATALOG_BYTES_MAX + 1), "over 1 MB"),
        ] {
            let outcome = open(name, text).await;
            assert!(
                matches!(&outcome, Err(IngressError::Unusable(said)) if said.contains(cause)),
                "{cause}: {outcome:?}"
            );
        }
    }
}
