//! `GET /events/search`: the events of one path, or of all that the client may play back.

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use hyper::header::{self, CACHE_CONTROL};
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::PathName;
use weft_proto::query::query_value;
use weft_serve::auth::{Action, AuthRequest, Authenticator as _, Credentials};
use weft_serve::io::telemetry::refusals::RefusedClient;

use super::body::DownloadSlot;
use super::error::PlaybackError;
use super::query;
use super::request::{PlaybackHandler, PlaybackRequest};
use super::timeline::name_missing;
use crate::archive::{EventFilter, Gathered};
use crate::limits::{EVENT_PAGE_MAX, EVENT_SEARCH_LABELS_MAX};
use crate::local::EventPosition;

const DEFAULT_LIMIT: usize = 100;

impl PlaybackHandler {
    /// The links in the response begin with `base_url`.
    pub(super) async fn search(&self, request: &PlaybackRequest, base_url: &str) -> Result<Response, PlaybackError> {
        let cameras = match query_value(request.query(), "path").filter(|path| !path.is_empty()) {
            Some(_) => {
                let path = self.permit(request).await?.path;
                self.check_known(&path).await?;
                Gathered { found: vec![path], ..Gathered::default() }
            }
            None => self.playable_cameras(request).await?,
        };
        let filter = filter(request.query())?;
        let _slot = DownloadSlot::take(&self.state)?;
        let mut page = self.state.archive.search_events(&cameras.found, &filter, base_url).await?;
        page.missing_nodes.extend(cameras.missing);
        Ok(name_missing(&page.missing_nodes, ([(CACHE_CONTROL, "no-store")], Json(&page)).into_response()))
    }

    /// As in other lists, a path that is open to everybody is not revealed, because its name may be its only protection.
    async fn playable_cameras(&self, request: &PlaybackRequest) -> Result<Gathered<Vec<PathName>>, PlaybackError> {
        let shown = ClientCredentials::from_header(request.header(header::AUTHORIZATION));
        let shown = shown.or_else(|| ClientCredentials::from_query(request.query()));
        let client = AuthRequest {
            action: Action::Api,
            path: None,
            query: request.query(),
            protocol: "",
            peer: request.client(),
            credentials: shown.as_ref().map(Credentials::from),
            id: None,
            user_agent: request.header(header::USER_AGENT),
            needs_login: request.needs_login,
        };
        let refuse = |error| {
            RefusedClient { who: "playback client", protocol: "HTTP", path: "", peer: request.client() }.log(error);
            PlaybackError::Auth(error)
        };
        let rights = self.auth.rights(&client).await.map_err(refuse)?;
        let Gathered { found: all, missing } = self.state.archive.event_cameras().await?;
        let mut found = Vec::new();
        for path in rights.visible(all.iter()).await.map_err(refuse)? {
            let mut is_allowed = rights.allows(Action::Playback, Some(path)).await.map_err(refuse)?;
            if is_allowed && request.needs_login {
                // On this address, what is open to everybody does not count.
                let access = AuthRequest { action: Action::Playback, path: Some(path), ..client.clone() };
                is_allowed = self.auth.would_allow(&access).await;
            }
            if is_allowed {
                found.push(path.clone());
            }
        }
        Ok(Gathered { found, missing })
    }
}

fn filter(query: &str) -> Result<EventFilter, PlaybackError> {
    let given = |name| query_value(query, name).filter(|text| !text.is_empty());
    let invalid = |why: String| PlaybackError::BadRequest(format!("invalid {why}"));
    let labels: Vec<String> = given("label").iter().flat_map(|list| list.split(',')).map(str::to_owned).collect();
    if labels.len() > EVENT_SEARCH_LABELS_MAX {
        return Err(invalid(format!("label: expected at most {EVENT_SEARCH_LABELS_MAX}")));
    }
    let before = given("cursor").map_or(Some(EventPosition::END), |text| EventPosition::parse(&text));
    let limit = given("limit").map_or(Some(DEFAULT_LIMIT), |text| text.parse().ok());
    let limit = limit.filter(|limit| (1..=EVENT_PAGE_MAX).contains(limit));
    Ok(EventFilter {
        labels,
        dates: query::list_interval(query)?,
        before: before.ok_or_else(|| invalid("cursor: expected the `next` of a page".into()))?,
        limit: limit.ok_or_else(|| invalid(format!("limit: expected 1 to {EVENT_PAGE_MAX}")))?,
    })
}
