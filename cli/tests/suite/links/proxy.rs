//! A TCP proxy that delays, throttles, cuts, records or changes the traffic to one loopback address.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use stoa_testing::let_time_pass;

use crate::faults::Link;

/// Connections share a link's bandwidth in chunks of this size.
const CHUNK_BYTES: usize = 16 << 10;
/// Chunks in flight per connection and direction, after which the sender blocks.
const WINDOW: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Request,
    Reply,
}

type Filter = dyn Fn(usize, Direction, &mut Vec<u8>) + Send + Sync;

#[derive(Default)]
struct State {
    delay: Duration,
    bytes_per_second: Option<u32>,
    is_reset: bool,
    lanes: [Lane; 2],
    filter: Option<Arc<Filter>>,
    connections: HashMap<usize, Arc<[TcpStream; 2]>>,
}

/// One direction of all connections.
#[derive(Default)]
struct Lane {
    is_held: bool,
    busy_until: Option<Instant>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    is_dropped: AtomicBool,
}

/// While the target does not listen, connections are accepted and then closed.
pub struct Proxy {
    pub address: String,
    shared: Arc<Shared>,
}

impl Proxy {
    pub fn start(target: &str) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Proxy { address: listener.local_addr().unwrap().to_string(), shared: Arc::default() };
        let (shared, target) = (proxy.shared.clone(), target.to_owned());
        thread::spawn(move || {
            let clients = listener.incoming().flatten().take_while(|_| !shared.is_dropped.load(Ordering::SeqCst));
            for (number, client) in clients.enumerate() {
                let Ok(server) = TcpStream::connect(&target) else { continue };
                let shared = shared.clone();
                thread::spawn(move || shared.serve(number, &Arc::new([client, server])));
            }
        });
        proxy
    }

    /// Delays each direction by half of `time`.
    pub fn set_round_trip(&self, time: Duration) {
        self.shared.state.lock().delay = time / 2;
    }

    /// Limits each direction. All connections share the limit.
    pub fn set_bandwidth(&self, bytes_per_second: Option<u32>) {
        self.shared.state.lock().bytes_per_second = bytes_per_second;
    }

    /// Cuts or restores the link. A reset discards the bytes in flight.
    pub fn set(&self, link: Link) {
        let mut state = self.shared.state.lock();
        state.is_reset = link == Link::Reset;
        if state.is_reset {
            for socket in state.connections.values().flat_map(|sockets| sockets.iter()) {
                let _ = socket.shutdown(Shutdown::Both);
            }
        }
        for lane in &mut state.lanes {
            lane.is_held = link == Link::Silent;
        }
        self.shared.changed.notify_all();
    }

    /// Holds back one direction until the next call of [`Proxy::set`].
    pub fn hold(&self, direction: Direction) {
        self.shared.state.lock().lanes[direction as usize].is_held = true;
    }

    /// Whether the connection with this number still has an open end.
    pub fn is_open(&self, connection: usize) -> bool {
        self.shared.state.lock().connections.contains_key(&connection)
    }

    /// Passes each chunk to `filter`, with the number of its connection. A filter that blocks stalls only that connection.
    pub fn set_filter(&self, filter: impl Fn(usize, Direction, &mut Vec<u8>) + Send + Sync + 'static) {
        self.shared.state.lock().filter = Some(Arc::new(filter));
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.set(Link::Reset);
        self.shared.is_dropped.store(true, Ordering::SeqCst);
        // Wakes the accepting thread.
        let _ = TcpStream::connect(&self.address);
    }
}

impl Shared {
    fn serve(&self, number: usize, sockets: &Arc<[TcpStream; 2]>) {
        let mut state = self.state.lock();
        if state.is_reset {
            return;
        }
        state.connections.insert(number, sockets.clone());
        drop(state);
        let [client, server] = &**sockets;
        thread::scope(|scope| {
            for (direction, from, to) in [(Direction::Request, client, server), (Direction::Reply, server, client)] {
                let (sender, receiver) = mpsc::sync_channel(WINDOW);
                scope.spawn(move || self.receive(number, direction, from, &sender));
                scope.spawn(move || self.deliver(direction, receiver, to));
            }
        });
        self.state.lock().connections.remove(&number);
    }

    /// Reads at the link's bandwidth, and queues each chunk with its arrival time.
    fn receive(&self, number: usize, direction: Direction, mut from: &TcpStream, queue: &mpsc::SyncSender<(Instant, Vec<u8>)>) {
        let mut buffer = [0; CHUNK_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let mut bytes = buffer[..length].to_vec();
            let filter = self.state.lock().filter.clone();
            if let Some(filter) = filter {
                filter(number, direction, &mut bytes);
            }
            let (sent, arrival) = self.schedule(direction, length);
            if queue.send((arrival, bytes)).is_err() {
                break;
            }
            let_time_pass("the bandwidth of a link", sent.saturating_duration_since(Instant::now()));
        }
    }

    /// Reserves the link for a chunk. Returns when its last byte leaves and when it arrives.
    fn schedule(&self, direction: Direction, length: usize) -> (Instant, Instant) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let time = state.bytes_per_second.map_or(Duration::ZERO, |rate| Duration::from_secs(length as u64) / rate);
        let busy_until = &mut state.lanes[direction as usize].busy_until;
        let sent = busy_until.unwrap_or(now).max(now) + time;
        *busy_until = Some(sent);
        (sent, sent + state.delay)
    }

    fn deliver(&self, direction: Direction, queue: mpsc::Receiver<(Instant, Vec<u8>)>, mut to: &TcpStream) {
        let wait_while_held = || self.changed.wait_while(&mut self.state.lock(), |state| state.lanes[direction as usize].is_held);
        let _ = to.set_nodelay(true);
        for (arrival, bytes) in queue {
            let_time_pass("the delay of a link", arrival.saturating_duration_since(Instant::now()));
            wait_while_held();
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        // A silent link also hides that the peer has closed the connection.
        wait_while_held();
        let _ = to.shutdown(Shutdown::Both);
    }
}

#[test]
fn a_proxy_delays_throttles_and_cuts() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Proxy::start(&listener.local_addr().unwrap().to_string());
    let (client, server) = (TcpStream::connect(&proxy.address).unwrap(), listener.accept().unwrap().0);
    let send = |mut from: &TcpStream, mut to: &TcpStream| {
        let (began, mut received) = (Instant::now(), [0; 1000]);
        from.write_all(&[7; 1000]).unwrap();
        to.read_exact(&mut received).unwrap();
        assert_eq!(received, [7; 1000]);
        began.elapsed()
    };
    proxy.set_round_trip(Duration::from_millis(20));
    assert!(send(&client, &server) + send(&server, &client) >= Duration::from_millis(20));
    proxy.set_bandwidth(Some(25_000));
    assert!(send(&client, &server) >= Duration::from_millis(50));

    proxy.hold(Direction::Reply);
    (&server).write_all(b"lost").unwrap();
    send(&client, &server);
    proxy.set(Link::Reset);
    assert_eq!((&client).read(&mut [0]).unwrap_or(0), 0);
}
