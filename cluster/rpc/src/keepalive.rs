//! Ends accepted connections whose other machine has vanished, so that their sessions release their locks.
//!
//! Keepalive probes cover an idle connection, but stop while data is unacknowledged. `TCP_USER_TIMEOUT` would cover that case, but it also
//! ends a live client that is slow to read. On Linux, a watchdog therefore looks for retransmissions and window probes without an answer.

use std::future::Future;
use std::time::Duration;

use tokio::net::TcpStream;

const INTERVAL: Duration = Duration::from_secs(5);
const PROBES: u32 = 3;

/// Enables keepalive. The future never completes, and must be polled while the connection is served.
pub(crate) fn watch(stream: &TcpStream) -> impl Future<Output = ()> + use<> {
    let probes = socket2::TcpKeepalive::new().with_time(2 * INTERVAL).with_interval(INTERVAL).with_retries(PROBES);
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_keepalive(&probes) {
        tracing::debug!(%error, "could not enable TCP keepalive");
    }
    #[cfg(target_os = "linux")]
    let watchdog = linux::watchdog(std::os::fd::AsRawFd::as_raw_fd(stream), stream.peer_addr().ok());
    async move {
        #[cfg(target_os = "linux")]
        watchdog.await;
        std::future::pending::<()>().await;
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::net::{Shutdown, SocketAddr, TcpStream};
    use std::os::fd::{FromRawFd, RawFd};

    use super::{INTERVAL, PROBES};

    /// It does not own the descriptor, because a duplicate would halve the number of connections that the process can have.
    pub async fn watchdog(descriptor: RawFd, peer: Option<SocketAddr>) {
        // At the first sighting, the answer may be on its way.
        let mut sightings = 0;
        while sightings < 2 {
            tokio::time::sleep(INTERVAL).await;
            sightings = if is_silent(descriptor) { sightings + 1 } else { 0 };
        }
        // SAFETY: the call touches no memory, and fails for a descriptor that is closed.
        let duplicate = unsafe { libc::fcntl(descriptor, libc::F_DUPFD_CLOEXEC, 0) };
        if duplicate < 0 {
            return;
        }
        // SAFETY: the duplicate is open, and has no other owner.
        let socket = unsafe { TcpStream::from_raw_fd(duplicate) };
        // The descriptor may have been closed and reused.
        if let Some(peer) = socket.peer_addr().ok().filter(|found| Some(*found) == peer) {
            tracing::info!(%peer, "closing a connection whose peer does not respond");
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    fn is_silent(descriptor: RawFd) -> bool {
        let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
        // SAFETY: `tcp_info` consists of integers, and the kernel writes at most `length` bytes. After a failure it stays zero.
        let info = unsafe {
            let mut info: libc::tcp_info = std::mem::zeroed();
            libc::getsockopt(descriptor, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut length);
            info
        };
        let is_unanswered = info.tcpi_retransmits >= 2 && info.tcpi_last_data_sent < info.tcpi_last_ack_recv;
        (is_unanswered || info.tcpi_probes >= 2) && u128::from(info.tcpi_last_ack_recv) >= ((PROBES + 1) * INTERVAL).as_millis()
    }
}
