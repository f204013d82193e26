//! `/cluster/problems`: the list of problems.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;

use super::openapi::{Routes, Schema, get};
use super::source::ApiSource;
use crate::problems::{ProblemBoard, ProblemList};

pub(super) fn routes(board: Arc<ProblemBoard>) -> Routes<Arc<dyn ApiSource>> {
    let operation = get("/cluster/problems", "What is wrong on any node").returns(Schema::of::<ProblemList>());
    Routes::default().route(operation, list).with_state(board)
}

async fn list(State(board): State<Arc<ProblemBoard>>) -> Json<ProblemList> {
    Json(board.list().await)
}
