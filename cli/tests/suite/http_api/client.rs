//! An HTTP client with a connection per request, which a test can also drive step by step.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use base64::Engine as _;
use serde_json::{Value, json};

pub const JSON: (&str, &str) = ("Content-Type", "application/json");
pub const LINES: (&str, &str) = ("Content-Type", "application/x-ndjson");
pub const CSV: (&str, &str) = ("Content-Type", "text/csv");

#[derive(Clone)]
pub struct Api {
    address: String,
    authorization: Option<String>,
}

pub struct Response {
    pub status: u16,
    /// In lower case.
    pub head: String,
    pub body: String,
}

impl Api {
    /// The port whose URL is in a text.
    pub fn at(url: &str) -> Api {
        Api { address: url.split('/').nth(2).unwrap().to_owned(), authorization: None }
    }

    pub fn as_user(&self, user: &str, password: &str) -> Api {
        let encoded = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        Api { authorization: Some(format!("Basic {encoded}")), ..self.clone() }
    }

    pub fn anonymous(&self) -> Api {
        Api { authorization: None, ..self.clone() }
    }

    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        stream.set_write_timeout(Some(Duration::from_secs(120))).unwrap();
        stream
    }

    /// Sends the head of a request.
    pub fn begin(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> TcpStream {
        let host = headers.iter().all(|(name, _)| *name != "Host").then_some(("Host", self.address.as_str()));
        let login = self.authorization.as_deref().map(|value| ("Authorization", value));
        let lines = headers.iter().copied().chain(host).chain(login).map(|(name, value)| format!("{name}: {value}\r\n"));
        let (head, mut stream) = (format!("{method} {path} HTTP/1.1\r\n{}\r\n", Vec::from_iter(lines).concat()), self.connect());
        stream.write_all(head.as_bytes()).unwrap();
        stream
    }

    /// Sends a whole request.
    pub fn request(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> TcpStream {
        let mut stream = self.begin("POST", path, &[headers, &[("Content-Length", &body.len().to_string())]].concat());
        stream.write_all(body).unwrap();
        stream
    }

    pub fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        read(self.request(path, headers, body))
    }

    pub fn call(&self, endpoint: &str, request: &Value) -> Response {
        self.post(&format!("/api/v2/{endpoint}"), &[JSON], request.to_string().as_bytes())
    }

    #[track_caller]
    pub fn exec(&self, sql: &str) -> Value {
        self.call("exec", &json!({ "sql": sql })).json()
    }

    #[track_caller]
    pub fn rows(&self, sql: &str) -> Value {
        self.call("query/tuples", &json!({ "sql": sql })).json()["results"][0]["rows"].take()
    }

    pub fn ingest(&self, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        self.post(&format!("/api/v2/ingest/{target}"), headers, body)
    }

    pub fn keyed(&self, target: &str, key: &str, body: &[u8]) -> Response {
        self.ingest(target, &[LINES, ("Idempotency-Key", key)], body)
    }

    /// An upload whose body the server has asked for; `None` if it was refused.
    pub fn begin_upload(&self, target: &str, length: usize) -> Option<TcpStream> {
        let headers = [LINES, ("Expect", "100-continue"), ("Content-Length", &length.to_string())];
        let (mut stream, mut line) = (self.begin("POST", &format!("/api/v2/ingest/{target}"), &headers), [0; 25]);
        stream.read_exact(&mut line).unwrap();
        (line == *b"HTTP/1.1 100 Continue\r\n\r\n").then_some(stream)
    }
}

/// Sends the rest of a request, and reads the response.
pub fn send(mut stream: TcpStream, rest: &[u8]) -> Response {
    stream.write_all(rest).unwrap();
    read(stream)
}

pub fn read(stream: TcpStream) -> Response {
    let (mut input, mut head, mut body) = (BufReader::new(stream), String::new(), vec![]);
    while !head.ends_with("\r\n\r\n") {
        assert!(input.read_line(&mut head).unwrap() > 0, "the connection ended after {head:?}");
    }
    let head = head.to_lowercase();
    if let Some(length) = head.lines().find_map(|line| line.strip_prefix("content-length: ")) {
        input.take(length.parse().unwrap()).read_to_end(&mut body).unwrap();
    } else {
        loop {
            let mut line = String::new();
            input.read_line(&mut line).unwrap();
            let length = u64::from_str_radix(line.trim(), 16).unwrap();
            if length == 0 {
                break;
            }
            (&mut input).take(length).read_to_end(&mut body).unwrap();
            input.read_line(&mut line).unwrap();
        }
    }
    Response { status: head[9..12].parse().unwrap(), head, body: String::from_utf8(body).unwrap() }
}

impl Response {
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.status, 200, "{}", self.body);
        serde_json::from_str(&self.body).unwrap()
    }

    #[track_caller]
    pub fn failed(&self, status: u16, what: &str) {
        assert!(self.status == status && self.body.contains(what), "{}: {:.300}", self.status, self.body);
    }

    #[track_caller]
    pub fn loaded(&self, rows: usize, is_duplicate: bool) {
        assert_eq!(self.json(), json!({ "rowsAffected": rows, "duplicate": is_duplicate }));
    }
}
