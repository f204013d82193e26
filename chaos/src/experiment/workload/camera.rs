//! Emulates an RTSP camera with any number of streams for the cluster to pull.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use super::feed::{FeedAction, feed, with_offer};
use crate::experiment::Result;
use crate::experiment::schema::StreamSpec;
use crate::experiment::state::Run;
use crate::probe::rtsp::CameraSession;

/// Interval between checks for the end of the run.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(100);

/// Starts the camera and returns its address.
pub(super) fn start(run: &Arc<Run>, stream: &StreamSpec) -> Result<SocketAddr> {
    let failed = |error: io::Error| format!("start the camera: {error}");
    let listener = match &stream.site {
        Some(site) => {
            let nodes = run.experiment.cluster.sites[site].nodes.clone();
            run.seen.lock().camera_nodes.insert(run.path(&stream.path), nodes);
            run.target.network()?.add_camera(site)?
        }
        None => listen(&run.target.nodes()[0].api.url.authority).map_err(failed)?,
    };
    socket2::SockRef::from(&listener).set_read_timeout(Some(ACCEPT_TIMEOUT)).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    let stream = Arc::new(stream.clone());
    run.spawn(move |run| {
        for socket in listener.incoming().take_while(|_| !run.over.is_set()).flatten() {
            let stream = stream.clone();
            // Ignore errors: the readers measure the effect of a failed pull.
            run.spawn(move |run| drop(serve(run, &stream, socket)));
        }
    });
    Ok(address)
}

/// Listens on the local address that this machine uses to reach `node`.
fn listen(node: &str) -> io::Result<TcpListener> {
    TcpListener::bind((TcpStream::connect(node)?.local_addr()?.ip(), 0))
}

fn serve(run: &Run, stream: &StreamSpec, socket: TcpStream) -> io::Result<()> {
    let mut session = with_offer(stream, |offer| CameraSession::accept(socket, offer))?;
    let path = session.path.clone();
    feed(run, stream, (&path, None), &mut session, || FeedAction::Send)
}
