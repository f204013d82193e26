//! Mirrors a muxer's playlists and segments to `hlsDirectory`, from where a web server or a CDN can serve them.
//!
//! Viewers of this node are still served from memory, so a slow or full disk affects only the mirror. The playlists list
//! whole segments, because a file server cannot block requests.

use std::collections::HashMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tracing::warn;
use weft_base::sys::{self, file_names};
use weft_cluster::task::spawn_blocking;
use weft_proto::hls::{
    FileLookup, MediaFile, MediaPlaylist, Rendition, Variant, media_playlist, multivariant_playlist,
};

use super::muxer::State;
use super::{Muxer, MuxerKey, Muxers};

const INDEX: &str = "index.m3u8";
const PLAYLIST_SUFFIX: &str = "_stream.m3u8";

/// The name under which a file is written, so that readers only ever see whole files.
const TEMPORARY: &str = ".weft-incomplete";

/// The files of one moment, in the order in which they must appear.
struct Listing {
    media: Vec<(String, Vec<Bytes>)>,
    playlists: Vec<(String, String)>,
}

/// A path's folder.
struct Mirror {
    root: PathBuf,
    folder: PathBuf,
    /// The round in which each media file was last listed.
    listed_in: HashMap<String, usize>,
    round: usize,
    /// The rounds for which a file outlasts its listing (RFC 8216 section 6.2.2).
    rounds_kept: usize,
}

/// Runs until the muxer ends, and then removes its files. `listed` is the number of segments in a playlist.
pub(super) async fn mirror(muxers: Arc<Muxers>, muxer: Arc<Muxer>, root: PathBuf, listed: usize) {
    let path = muxer.path();
    if !Path::new(path.as_str()).components().all(|part| matches!(part, Component::Normal(_))) {
        return warn!(%path, "not written to `hlsDirectory`: the name would lead out of the folder");
    }
    let folder = root.join(&*file_names::folder_of(path));
    let mut mirror = Mirror { root, folder, listed_in: HashMap::new(), round: 0, rounds_kept: listed + 1 };
    let (mut written, mut is_failing) = (None, false);
    while !muxer.has_ended() {
        let newer = |state: &State| {
            let is_stable = state.is_ready && !state.settling && state.window.held_back().is_none();
            let edge = Some(state.window.live_edge().segment).filter(|edge| is_stable && written != Some(*edge))?;
            Some(super::MuxerResponse::Here((edge, listing(&muxer, state))))
        };
        let super::MuxerResponse::Here((edge, listing)) = muxer.watch(newer).await else { break };
        written = Some(edge);
        if !writes_folder(&muxers, &muxer) {
            continue;
        }
        let job = spawn_blocking(move || (mirror.write(&listing), mirror));
        // A panic has been logged.
        let Ok((result, returned)) = job.await else { return };
        mirror = returned;
        if let (Err(error), false) = (&result, is_failing) {
            warn!(%path, "cannot write to `hlsDirectory`: {}: {error}", mirror.folder.display());
        }
        is_failing = result.is_err();
    }
    // A successor takes the folder over.
    let running =
        [Rendition::Main, Rendition::Converted, Rendition::Mute].map(|it| muxers.find(&MuxerKey::of(path, it)));
    if !running.iter().flatten().any(|successor| writes_folder(&muxers, successor)) {
        drop(spawn_blocking(move || mirror.clear()));
    }
}

/// The folder has space for one muxer's files, and has audio unless the path's readers get none.
fn writes_folder(muxers: &Muxers, muxer: &Muxer) -> bool {
    let is_mute = muxer.renditions() == [Rendition::Mute];
    let is_only_one = || muxers.is_primary(muxer) || muxers.find(&muxer.key().other()).is_none();
    is_mute == muxers.services.config.load().withholds_audio(muxer.path()) && is_only_one()
}

fn listing(muxer: &Muxer, state: &State) -> Listing {
    let variant = if muxer.variant() == Variant::LowLatency { Variant::Fmp4 } else { muxer.variant() };
    let (window, renditions, born) = (&state.window, muxer.renditions(), muxer.stream().origin().wall());
    let (mut media, mut playlists) = (Vec::new(), Vec::new());
    for (index, rendition) in renditions.iter().enumerate() {
        let playlist = media_playlist(&MediaPlaylist { window, renditions, index, variant, born, skip: false });
        for name in playlist.uris() {
            if let Some(FileLookup::Here(body)) = MediaFile::parse(name).map(|file| window.find(&file, index)) {
                media.push((name.to_owned(), body));
            }
        }
        playlists.push((format!("{rendition}{PLAYLIST_SUFFIX}"), playlist.plain().to_owned()));
    }
    playlists.push((INDEX.to_owned(), multivariant_playlist(window, renditions, variant).plain().to_owned()));
    Listing { media, playlists }
}

impl Mirror {
    /// Writes what is new and removes what has expired. Blocks.
    fn write(&mut self, listing: &Listing) -> io::Result<()> {
        self.round += 1;
        self.listed_in.retain(|_, round| self.round - *round <= self.rounds_kept);
        self.listed_in.extend(listing.media.iter().map(|(name, _)| (name.clone(), self.round)));
        fs::create_dir_all(&self.folder)?;
        file_names::check_case(&self.root, &self.folder)?;
        // Removing comes first, because it frees space. It also covers the files that a killed node left.
        self.remove(|name| MediaFile::parse(name).is_some() && !self.listed_in.contains_key(name))?;
        for (name, body) in listing.media.iter().filter(|(name, _)| !self.folder.join(name).exists()) {
            self.replace(name, body.iter().map(|bytes| &bytes[..]))?;
        }
        listing.playlists.iter().try_for_each(|(name, text)| self.replace(name, [text.as_bytes()].into_iter()))
    }

    /// Removes the muxer's files, and the folder if nothing else is in it. Blocks.
    fn clear(&self) -> io::Result<()> {
        file_names::check_case(&self.root, &self.folder)?;
        self.remove(|name| {
            matches!(name, INDEX | TEMPORARY) || name.ends_with(PLAYLIST_SUFFIX) || MediaFile::parse(name).is_some()
        })?;
        sys::fs::remove_empty_folder(&self.folder)
    }

    fn replace<'a>(&self, name: &str, mut content: impl Iterator<Item = &'a [u8]>) -> io::Result<()> {
        let temporary = self.folder.join(TEMPORARY);
        let mut file = fs::File::create(&temporary)?;
        content.try_for_each(|bytes| file.write_all(bytes))?;
        fs::rename(temporary, self.folder.join(name))
    }

    fn remove(&self, is_unwanted: impl Fn(&str) -> bool) -> io::Result<()> {
        for entry in fs::read_dir(&self.folder)?.map_while(Result::ok) {
            if entry.file_name().to_str().is_some_and(&is_unwanted) && entry.file_type()?.is_file() {
                // A web server may still be sending it. The next round tries again.
                fs::remove_file(entry.path())
                    .or_else(|error| if sys::fs::is_in_use(&error) { Ok(()) } else { Err(error) })?;
            }
        }
        Ok(())
    }
}
