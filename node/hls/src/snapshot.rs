//! Passes requests for snapshots to the shared handler.

use weft_proto::id::PathName;
use weft_serve::snapshot::SnapshotFile;

use super::head::RequestHead;
use super::respond::{HttpError, HttpResponse, refusal};
use super::server::HlsServer;

impl RequestHead {
    pub(super) async fn snapshot(
        &self,
        server: &HlsServer,
        path: &PathName,
        file: SnapshotFile,
    ) -> Result<HttpResponse, HttpError> {
        let permit = self.permit(server, path, None).await?;
        server.services.snapshot(permit, &self.query, file, self.if_none_match.as_deref()).await.map_err(refusal)
    }
}
