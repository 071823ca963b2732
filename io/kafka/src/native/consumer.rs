//! A librdkafka handle for one topic. It connects only to allowed brokers and records why connections fail.

use std::ffi::{CString, c_char, c_int, c_void};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rdkafka::bindings as sys;
use rdkafka::client::{Client, ClientContext};
use rdkafka::metadata::Metadata;
use stoa_ingest::source::kafka::Settings;
use stoa_ingest::{Error, Result};

use super::{Code, Owned, SUCCESS, created, string};
use crate::login::Renewal;

/// Keeps OpenSSL from freeing its state at exit, while the threads of pooled consumers may still use it.
const OPENSSL_INIT_NO_ATEXIT: u64 = 0x8_0000;
/// The expiry of every token as far as the library knows, in milliseconds since the Unix epoch. [`crate::login`] renews them.
const NEVER: i64 = 1 << 44;

unsafe extern "C" {
    fn OPENSSL_init_crypto(options: u64, settings: *const c_void) -> c_int;
}

/// Connection failures since the last successful metadata request.
#[derive(Clone, Default)]
pub(crate) struct Faults {
    /// A refusal, which ends a call without waiting for its timeout.
    pub denied: Option<Error>,
    pub all_down: bool,
    latest: Option<String>,
}

/// The state that the callbacks receive.
struct Context {
    settings: Arc<Settings>,
    faults: Mutex<Faults>,
    /// The current bearer token and its predecessor, which a broker may quote in a refusal.
    tokens: Mutex<[Option<String>; 2]>,
}

impl ClientContext for Context {}

impl Context {
    fn record(&self, code: c_int, reason: String) {
        let reason = self.tokens.lock().iter().flatten().fold(reason, |reason, token| reason.replace(token, "***"));
        let denied = |what: &str| Some(Error::Denied(self.settings.message(&format!("{what}: {reason}"))));
        // A connection that breaks during the handshake has the same code as a refusal.
        let interrupted = ["Local: ", "Disconnected", "Connection reset"].into_iter().any(|sign| reason.contains(sign));
        let mut faults = self.faults.lock();
        if code == Code::RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN as c_int {
            faults.all_down = true;
        } else if code == Code::RD_KAFKA_RESP_ERR__AUTHENTICATION as c_int && !interrupted {
            faults.denied = denied("authentication failed");
        } else if code == Code::RD_KAFKA_RESP_ERR__SSL as c_int && reason.contains("certificate verify failed") {
            faults.denied = denied("the broker's TLS certificate is not trusted");
        } else if ["alert certificate", "alert bad certificate", "alert unknown ca"].into_iter().any(|sign| reason.contains(sign))
        {
            faults.denied = denied("TLS client authentication failed");
        } else {
            faults.latest = Some(reason);
        }
    }
}

pub(crate) struct Consumer {
    /// Declared before `client`, which must outlive it.
    pub(super) topic: Owned<sys::rd_kafka_topic_t>,
    pub(super) topic_name: CString,
    client: Client<Context>,
    knows_topic: AtomicBool,
    /// When a caller last gave up waiting for an asynchronous request.
    pub(super) abandoned: Mutex<Option<Instant>>,
    /// When a stalled reader last asked for metadata.
    refreshed: Mutex<Option<Instant>>,
    pub renewal: Mutex<Option<Renewal>>,
}

// SAFETY: librdkafka's topic handles are thread-safe, and the other fields are `Send`.
unsafe impl Send for Consumer {}
// SAFETY: librdkafka's topic handles are thread-safe, and the other fields are `Sync`.
unsafe impl Sync for Consumer {}

impl Consumer {
    pub fn new(settings: &Arc<Settings>) -> Result<Consumer> {
        let (config, native) = crate::config::build(settings)?;
        // SAFETY: OpenSSL may be initialized repeatedly. `native` is live, and `Client::new` makes the context the callbacks' opaque pointer.
        unsafe {
            OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, std::ptr::null());
            sys::rd_kafka_conf_set_log_cb(native.ptr(), None);
            sys::rd_kafka_conf_set_error_cb(native.ptr(), Some(on_error));
            sys::rd_kafka_conf_set_connect_cb(native.ptr(), Some(on_connect));
        }
        let context = Context { settings: Arc::clone(settings), faults: Mutex::default(), tokens: Mutex::default() };
        let client = Client::new(&config, native, sys::rd_kafka_type_t::RD_KAFKA_CONSUMER, context).map_err(|error| {
            let reason = error.to_string();
            // A certificate file can be missing, or not match its key, while it is being renewed.
            let has_files = settings.properties.0.keys().any(|key| key.ends_with("location"));
            if has_files { Error::Denied(settings.message(&reason)) } else { Error::Invalid(settings.message(&reason)) }
        })?;
        let topic_name = created(CString::new(settings.topic.as_str()).ok())?;
        // SAFETY: the client is live, the name is copied, and null selects the default topic configuration.
        let topic = created(unsafe {
            Owned::new(
                sys::rd_kafka_topic_new(client.native_ptr(), topic_name.as_ptr(), std::ptr::null_mut()),
                sys::rd_kafka_topic_destroy,
            )
        })?;
        Ok(Consumer {
            topic,
            topic_name,
            client,
            knows_topic: AtomicBool::new(false),
            abandoned: Mutex::new(None),
            refreshed: Mutex::new(None),
            renewal: Mutex::new(None),
        })
    }

    pub fn settings(&self) -> &Settings {
        &self.client.context().settings
    }

    /// Sets the token for later logins. In `extensions`, names and values alternate.
    pub fn set_token(&self, token: &str, extensions: &[String]) -> Result<()> {
        let mut known = self.client.context().tokens.lock();
        if known[0].as_deref() == Some(token) {
            return Ok(());
        }
        *known = [Some(token.to_owned()), known[0].take()];
        drop(known);
        let token = created(CString::new(token).ok())?;
        let extensions: Vec<CString> = created(extensions.iter().map(|text| CString::new(text.as_str()).ok()).collect())?;
        let mut pointers: Vec<*const c_char> = extensions.iter().map(|text| text.as_ptr()).collect();
        let mut text: [c_char; 128] = [0; 128];
        // SAFETY: the handle is live, the arrays have the given lengths, and the library copies the strings.
        let code = unsafe {
            sys::rd_kafka_oauthbearer_set_token(
                self.handle(),
                token.as_ptr(),
                NEVER,
                c"stoa".as_ptr(),
                pointers.as_mut_ptr(),
                pointers.len(),
                text.as_mut_ptr(),
                text.len(),
            )
        };
        created((code == SUCCESS).then_some(()))
    }

    /// Whether a broker has described the topic to this consumer.
    pub fn knows_topic(&self) -> bool {
        self.knows_topic.load(Ordering::Relaxed)
    }

    pub fn set_knows_topic(&self) {
        self.knows_topic.store(true, Ordering::Relaxed);
    }

    /// True for one caller in each `interval`.
    pub fn claim_refresh(&self, interval: Duration) -> bool {
        let mut refreshed = self.refreshed.lock();
        let is_due = refreshed.is_none_or(|time| time.elapsed() >= interval);
        if is_due {
            *refreshed = Some(Instant::now());
        }
        is_due
    }

    /// Whether an abandoned request may still be pending. The library requires that none is when the handle is destroyed.
    pub fn may_have_requests(&self) -> bool {
        self.abandoned.lock().is_some_and(|time| time.elapsed() < self.settings().timeout * 2)
    }

    /// Asks any broker for the topic's metadata. After a failure, [`Consumer::faults`] has the reason.
    pub fn metadata(&self, timeout: Duration) -> Option<Metadata> {
        let metadata = self.client.fetch_metadata(Some(self.settings().topic.as_str()), timeout).ok()?;
        self.serve_callbacks();
        *self.client.context().faults.lock() = Faults::default();
        Some(metadata)
    }

    pub fn faults(&self) -> Faults {
        self.serve_callbacks();
        self.client.context().faults.lock().clone()
    }

    /// The error for a request without an answer, with the connection failure that explains it.
    pub fn unavailable(&self, what: &str) -> Error {
        let Faults { denied, latest, .. } = self.faults();
        let reason = latest.map_or_else(|| what.to_owned(), |latest| format!("{what}: {latest}"));
        denied.unwrap_or_else(|| Error::Unavailable(self.settings().message(&reason)))
    }

    pub(super) fn serve_callbacks(&self) {
        // SAFETY: the handle is live.
        unsafe { sys::rd_kafka_poll(self.handle(), 0) };
    }

    pub(super) fn handle(&self) -> *mut sys::rd_kafka_t {
        self.client.native_ptr()
    }

    /// A new queue, which must be dropped before the consumer.
    pub(super) fn queue(&self) -> Result<Owned<sys::rd_kafka_queue_t>> {
        // SAFETY: the handle is live, and the caller owns the new queue.
        created(unsafe { Owned::new(sys::rd_kafka_queue_new(self.handle()), sys::rd_kafka_queue_destroy) })
    }
}

unsafe extern "C" fn on_error(_: *mut sys::rd_kafka_t, code: c_int, reason: *const c_char, opaque: *mut c_void) {
    // SAFETY: `opaque` is the context, which outlives the handle, and `reason` is a C string.
    let (context, reason) = unsafe { (&*opaque.cast::<Context>(), string(reason)) };
    context.record(code, reason);
}

/// Replaces `connect`, so that a cluster cannot direct the client to an address outside the allow-list. Returns an errno.
unsafe extern "C" fn on_connect(
    socket: c_int,
    address: *const libc::sockaddr,
    length: c_int,
    name: *const c_char,
    opaque: *mut c_void,
) -> c_int {
    // SAFETY: `opaque` is the context, which outlives the handle, and `name` is the C string `host:port`.
    let (context, name) = unsafe { (&*opaque.cast::<Context>(), string(name)) };
    if let Err(denied) = context.settings.check_advertised(&name) {
        context.faults.lock().denied = Some(denied);
        return libc::EACCES;
    }
    // SAFETY: the library passes an open socket and an address of this length.
    if unsafe { libc::connect(socket, address, length as libc::socklen_t) } == 0 {
        return 0;
    }
    match std::io::Error::last_os_error().raw_os_error() {
        Some(libc::EINPROGRESS) => 0,
        errno => errno.unwrap_or(libc::EIO),
    }
}
