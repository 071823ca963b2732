//! The console: a page that shows what a server does, and runs statements. Its port also has the HTTP API for programs (`api`).
//!
//! The page asks for everything by SQL: a request logs in, runs statements in a session of the user, or cancels one. So it shows no more than
//! the user may see, and every panel can name its statement. Invariants:
//! - A request that does something has a header that pages of other origins cannot send, and a cookie that they do not have.
//! - A server without a password answers only to `localhost` and to addresses: a name that someone else gives to this machine is refused.
//! - SQL in the address of the page is shown, and runs only after a click.
//! - Values are sent as text, and the page writes them as text.

#![forbid(unsafe_code)]

mod api;
mod logins;
mod run;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::json;
use stoa_rpc::internal::WebExchange;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{WebRequest, WebResponse, WebService};
use stoa_server::{Backend, ErrorCode};

use logins::{Login, Logins};

/// The files of the page: path, type, text.
const FILES: [(&str, &str, &str); 21] = [
    ("/", HTML, include_str!("../page/index.html")),
    ("/console.css", "text/css; charset=utf-8", include_str!("../page/console.css")),
    ("/console.js", SCRIPT, include_str!("../page/console.js")),
    ("/server.js", SCRIPT, include_str!("../page/server.js")),
    ("/elements.js", SCRIPT, include_str!("../page/elements.js")),
    ("/panels.js", SCRIPT, include_str!("../page/panels.js")),
    ("/table.js", SCRIPT, include_str!("../page/table.js")),
    ("/chart.js", SCRIPT, include_str!("../page/chart.js")),
    ("/highlight.js", SCRIPT, include_str!("../page/highlight.js")),
    ("/archive.js", SCRIPT, include_str!("../page/archive.js")),
    ("/schema.js", SCRIPT, include_str!("../page/schema.js")),
    ("/top.js", SCRIPT, include_str!("../page/top.js")),
    ("/sessions.js", SCRIPT, include_str!("../page/sessions.js")),
    ("/editor.js", SCRIPT, include_str!("../page/editor.js")),
    ("/profile.js", SCRIPT, include_str!("../page/profile.js")),
    ("/queries.js", SCRIPT, include_str!("../page/queries.js")),
    ("/storage.js", SCRIPT, include_str!("../page/storage.js")),
    ("/pipelines.js", SCRIPT, include_str!("../page/pipelines.js")),
    ("/views.js", SCRIPT, include_str!("../page/views.js")),
    ("/metrics.js", SCRIPT, include_str!("../page/metrics.js")),
    ("/cluster.js", SCRIPT, include_str!("../page/cluster.js")),
];
const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Serves the page and its requests from a backend.
pub struct Console {
    backend: Arc<dyn Backend>,
    logins: Arc<Logins>,
    audited: api::AuditedLogins,
    /// Whether users need a password, unless the backend knows better.
    guarded: bool,
    /// Where uploads wait that cannot be read as a stream.
    spool_folder: PathBuf,
}

/// What a request asks for.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Asked {
    user: String,
    password: String,
    database: String,
    sql: String,
    /// Rows of a result that are wanted.
    rows: usize,
    /// A session of its own that is kept for the next statements; empty: one for this request.
    tab: String,
    /// Whether the page only looks, again and again: its short statements are not kept among those that ended.
    watches: bool,
    /// Whether several statements are an error: the page has built the text around input.
    single: bool,
    /// A name by which the statements can be cancelled.
    id: String,
}

impl Console {
    /// The page over a backend; `guarded`: users need a password.
    #[must_use]
    pub fn new(backend: Arc<dyn Backend>, guarded: bool) -> Console {
        Console {
            backend,
            logins: Logins::start(),
            audited: api::AuditedLogins::default(),
            guarded,
            spool_folder: std::env::temp_dir(),
        }
    }

    /// The same, with another folder for the temporary files of uploads.
    #[doc(hidden)]
    #[must_use]
    pub fn with_spool_folder(self, folder: &Path) -> Console {
        Console { spool_folder: folder.to_owned(), ..self }
    }

    /// Whether users need a password now.
    fn is_guarded(&self) -> bool {
        self.backend.needs_password().unwrap_or(self.guarded)
    }

    fn post(&self, request: &WebRequest, cancelled: &Cancelled) -> WebResponse {
        let asked: Asked = match serde_json::from_slice(&request.body) {
            Ok(asked) => asked,
            Err(error) => return refused(400, &format!("invalid JSON request: {error}")),
        };
        let is_revoked = self.logins.end_if_revoked(&*self.backend, &cookie_name(request), &request.cookies);
        if request.path == "/api/heartbeat" {
            self.logins.heartbeat(&cookie_name(request), &request.cookies, &asked.tab);
            return json_response(200, &json!({}));
        }
        let login = self.logins.find(&cookie_name(request), &request.cookies);
        match (request.path.as_str(), login) {
            ("/api/login", known) => self.log_in(request, &asked, known),
            ("/api/logout", known) => {
                known.iter().for_each(|login| self.logins.end(login));
                let cookie = Some(cookie(request, "", 0));
                WebResponse { cookie, ..json_response(200, &json!({})) }
            }
            ("/api/close", known) => {
                known.iter().for_each(|login| login.close(&asked.tab));
                json_response(200, &json!({}))
            }
            ("/api/run", Some(login)) => self.run(&login, &asked, cancelled),
            ("/api/cancel", Some(login)) => json_response(200, &json!({ "cancelled": login.cancel(&asked.id) })),
            ("/api/run" | "/api/cancel", None) if is_revoked => {
                refused(401, "the password of this user has changed: log in again")
            }
            ("/api/run" | "/api/cancel", None) => refused(401, "the session has expired: log in again"),
            _ => refused(404, "not found"),
        }
    }

    /// Logs a user in. Without a user: the login that the browser has, or that of a server without a password.
    fn log_in(&self, request: &WebRequest, asked: &Asked, known: Option<Arc<Login>>) -> WebResponse {
        let user = if asked.user.is_empty() { "root" } else { &asked.user };
        if let (Some(login), true) = (known, asked.user.is_empty()) {
            return json_response(200, &login.described(&*self.backend));
        }
        if asked.user.is_empty() && self.is_guarded() {
            return refused(401, "log in");
        }
        let from = request.from.unwrap_or(IpAddr::from([127, 0, 0, 1]));
        match self.logins.begin(&*self.backend, (user, &asked.password, &asked.database), from) {
            Ok((login, token)) => {
                let cookie = Some(cookie(request, &token, logins::LONGEST.as_secs()));
                WebResponse { cookie, ..json_response(200, &login.described(&*self.backend)) }
            }
            Err(error) => refused(401, &error.message),
        }
    }

    fn run(&self, login: &Arc<Login>, asked: &Asked, cancelled: &Cancelled) -> WebResponse {
        let session = match login.session(&*self.backend, &asked.tab) {
            Ok(session) => session,
            // Logging in again would not help.
            Err(error) if error.code == ErrorCode::TooManyConnections => return refused(503, &error.message),
            Err(error) => return refused(401, &error.message),
        };
        let _running = login.running(&asked.id, cancelled);
        let Some(session) = session.try_lock() else {
            return refused(409, "a statement is still running in this tab: wait for it, or cancel it");
        };
        if asked.watches {
            session.session().activity().only_watches();
        }
        let body = if login.take_eviction(&asked.tab) {
            run::evicted(&**session, asked)
        } else {
            run::statements(&**session, asked, cancelled)
        };
        WebResponse { status: 200, content_type: JSON, cookie: None, body: body.into_bytes() }
    }

    /// Refuses a name that someone else may have given to this machine.
    fn check_host(&self, request: &WebRequest) -> Result<(), String> {
        let name = host_name(&request.host);
        if name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok() || self.is_guarded() {
            return Ok(());
        }
        Err(format!("host '{name}' is not allowed: a server without a password accepts only localhost and IP addresses"))
    }

    /// Why a request is not answered at all.
    fn refusal(&self, request: &WebRequest) -> Option<WebResponse> {
        if let Err(why) = self.check_host(request) {
            return Some(refused(403, &why));
        }
        (request.is_post && request.mark != "console").then(|| refused(403, "cross-origin requests are not allowed"))
    }
}

impl WebService for Console {
    fn exchange(&self, exchange: WebExchange) {
        if api::has_path(&exchange.request().path) { api::serve(self, exchange) } else { exchange.answer_by(self) }
    }

    fn answer(&self, request: &WebRequest, cancelled: &Cancelled) -> WebResponse {
        if let Some(refusal) = self.refusal(request) {
            return refusal;
        }
        if request.is_post {
            return self.post(request, cancelled);
        }
        match FILES.iter().find(|(path, ..)| *path == request.path) {
            Some((_, content_type, text)) => {
                WebResponse { status: 200, content_type, cookie: None, body: text.as_bytes().to_vec() }
            }
            None => refused(404, "not found"),
        }
    }
}

const JSON: &str = "application/json; charset=utf-8";

fn json_response(status: u16, value: &serde_json::Value) -> WebResponse {
    WebResponse { status, content_type: JSON, cookie: None, body: value.to_string().into_bytes() }
}

fn refused(status: u16, why: &str) -> WebResponse {
    json_response(status, &json!({ "error": why }))
}

/// A host without its port.
fn host_name(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    }
}

/// The name of the cookie: browsers give the cookies of one port of a machine to the others.
fn cookie_name(request: &WebRequest) -> String {
    let port = request.host.rsplit_once(':').map_or("", |(_, port)| port);
    let digits: String = port.chars().filter(char::is_ascii_digit).collect();
    format!("stoa{digits}")
}

fn cookie(request: &WebRequest, token: &str, seconds: u64) -> String {
    let secure = if request.secure { "; Secure" } else { "" };
    format!("{}={token}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}", cookie_name(request))
}

#[cfg(test)]
mod tests;
