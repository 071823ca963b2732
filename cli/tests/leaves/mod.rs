//! A cluster in one process for tests: leaves and coordinators on loopback ports.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use stoa_consensus::Options;
use stoa_coordinator::cluster::{Cluster, Shared};
use stoa_coordinator::{ClusterAdmin, Coordinator, Membership, Processes};
use stoa_engine::{RetryLimit, Session};
use stoa_exec::{Admission, AdmissionLimits, CancelToken, MemoryBudget, Progress, Settings};
use stoa_leaf::{Leaf, Setup};
use stoa_rpc::{Io, LeafPool, Limits, Listener, PeerPool, Security, serve_coordinator, serve_leaf};

const LIMITS: AdmissionLimits = AdmissionLimits { running: 64, waiting: 64, queue_timeout: Duration::from_secs(5) };

/// Leaves and a session on their one database.
pub struct Leaves {
    pub session: Session,
    /// With the address of each.
    #[allow(dead_code, reason = "not every test asks a leaf itself")]
    pub nodes: Vec<(String, Arc<Leaf>)>,
    leader: CoordinatorNode,
    _listeners: Vec<Listener>,
}

impl Leaves {
    /// Starts leaves in folders of `folder` and makes a database of so many partitions on them.
    pub fn start(
        folder: &Path,
        leaves: usize,
        partitions: u32,
        settings: &Settings,
        storage: &stoa_columnstore::Options,
    ) -> Leaves {
        Leaves::with_files(folder, &vec![vec![]; leaves], &[], partitions, settings, storage)
    }

    /// The same with folders whose files are read: those of each leaf, and of the coordinator.
    pub fn with_files(
        folder: &Path,
        leaves: &[Vec<PathBuf>],
        files: &[PathBuf],
        partitions: u32,
        settings: &Settings,
        storage: &stoa_columnstore::Options,
    ) -> Leaves {
        let security = security();
        let io = Io::start("test-io").expect("an I/O thread");
        let (mut listeners, mut nodes) = (Vec::new(), Vec::new());
        for (number, files) in leaves.iter().enumerate() {
            let setup = Setup {
                threads: 1,
                memory_limit: 1 << 30,
                query_memory: 1 << 30,
                queries: LIMITS,
                settings: settings.clone(),
                storage: storage.clone(),
                copy_rate: None,
                files: files.clone().into(),
            };
            let peers = LeafPool::new(io.clone(), security.clone());
            let copies = LeafPool::new(io.clone(), security.clone());
            let leaf = Leaf::open(&folder.join(number.to_string()), setup, peers, copies).expect("a leaf opens");
            let leaf = Arc::new(leaf);
            let listener = serve_leaf(&io, "127.0.0.1:0", &security, Limits::default(), leaf.clone()).expect("a port is free");
            nodes.push((listener.address().to_string(), leaf));
            listeners.push(listener);
        }
        let leader = CoordinatorNode::start(&folder.join("coordinator"), io, Options::default(), settings, files);
        leader.membership.bootstrap().expect("a new cluster");
        let session = leader.session();
        let leaves: Vec<String> = listeners.iter().map(|listener| format!("ADD LEAF '{}'", listener.address())).collect();
        let make = format!("{}; CREATE DATABASE stoa PARTITIONS {partitions} REDUNDANCY 1", leaves.join("; "));
        let made = session.run(&make, &CancelToken::default(), &Progress::default(), &mut |_| Ok::<(), stoa_engine::Error>(()));
        made.expect("a cluster");
        Leaves { session, nodes, leader, _listeners: listeners }
    }

    /// Adds a second coordinator and moves the session to it.
    #[allow(dead_code, reason = "only the SQL tests use a follower")]
    pub fn move_to_follower(&mut self, folder: &Path) -> CoordinatorNode {
        // It never calls an election, so it stays a follower on a loaded machine.
        let hour = Duration::from_secs(3600);
        let options = Options { election_min: hour, election_max: 2 * hour, ..Options::default() };
        let io = Io::start("test-follower").expect("an I/O thread");
        let follower = CoordinatorNode::start(&folder.join("follower"), io, options, &self.leader.shared.settings, &[]);
        follower.membership.join(self.leader.membership.address()).expect("the follower joins");
        let version = self.leader.membership.catalog().version;
        stoa_testing::wait_until("the follower has the catalog", || follower.membership.catalog().version >= version);
        self.session = follower.session();
        follower
    }
}

fn security() -> Security {
    Security::new(*b"of the test")
}

/// A coordinator that listens on a loopback port.
pub struct CoordinatorNode {
    shared: Shared,
    membership: Arc<Membership>,
    _listener: Listener,
    _io: Io,
}

impl CoordinatorNode {
    fn start(folder: &Path, io: Io, options: Options, settings: &Settings, files: &[PathBuf]) -> CoordinatorNode {
        let pool = Arc::new(LeafPool::new(io.clone(), security()));
        let others = Arc::new(PeerPool::new(io.clone(), security()));
        let membership = Arc::new(Membership::open(folder, others, options).expect("a new coordinator"));
        let processes = Arc::new(Processes::default());
        let admin = ClusterAdmin::new(membership.clone(), pool.clone(), processes.clone());
        let shared = Shared {
            admin: Arc::new(admin),
            leaves: pool,
            settings: settings.clone(),
            admission: Admission::new(LIMITS, MemoryBudget::new(1 << 30)),
            query_memory: 1 << 30,
            scheduler: stoa_exec::scheduler::Scheduler::default(),
            summaries: Arc::default(),
            numbers: Arc::default(),
            plans: Arc::default(),
            history: Arc::default(),
            sequences: Arc::default(),
            clock: Arc::default(),
            transactions: Arc::default(),
            retry_limit: RetryLimit(Duration::from_secs(5)),
            files: files.into(),
        };
        let service = Arc::new(Coordinator::new(shared.clone(), membership.clone(), processes, Duration::from_secs(3600)));
        let listener = serve_coordinator(&io, "127.0.0.1:0", &security(), Limits::default(), service).expect("a port is free");
        membership.begin(&listener.address().to_string()).expect("it is not a member yet");
        CoordinatorNode { shared, membership, _listener: listener, _io: io }
    }

    fn session(&self) -> Session {
        Session::new(Arc::new(Cluster::named("stoa", "root", &self.shared)))
    }
}

impl Drop for CoordinatorNode {
    // Two coordinators would keep each other alive through their connections.
    fn drop(&mut self) {
        if let Ok(consensus) = self.membership.consensus() {
            consensus.stop();
        }
    }
}
