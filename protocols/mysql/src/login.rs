//! The login of a client, step by step.
//!
//! The server greets; the client answers with a proof of its password. A server that has a digest of the password checks that proof. Else
//! `caching_sha2_password` has the client send the password itself: as it is within TLS, or encrypted with the server's key.

use crate::greeting::{Response, SHA2};
use crate::key::ENCRYPTED_BYTES;
use crate::scramble::{proves_sha1, proves_sha2, sha1_digest, sha2_digest};
use crate::{Capabilities, Error, Greeting, Outgoing, Result};

const SHA1: &str = "mysql_native_password";
/// Bytes of the packet that asks for TLS: the beginning of a response.
const TLS_REQUEST: usize = 32;

/// What a server knows of a password when the login begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest {
    /// Nothing: the client has to send the password.
    Unknown,
    /// That of `caching_sha2_password`.
    Sha2([u8; 32]),
    /// That of `mysql_native_password`.
    Sha1([u8; 20]),
    /// The client may log in by either method.
    Either {
        /// That of `mysql_native_password`.
        sha1: [u8; 20],
        /// That of `caching_sha2_password`, if it is known.
        sha2: Option<[u8; 32]>,
    },
}

/// What comes next in a login.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// TLS begins with the next byte.
    Tls,
    /// [`Login::prove`] wants to know the user's digest.
    Digest,
    /// Another packet of the client.
    Packet,
    /// A password to check; there is no more to come.
    Password(Vec<u8>),
    /// A password that [`crate::PasswordKey::decrypt`] reads.
    Encrypted(Vec<u8>),
    /// The client has proved the password.
    Proved,
    /// It is another password.
    Refused,
    /// The client lacks the method that the user needs.
    NoMethod,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Greeted,
    Named,
    /// The method was changed: the proof comes alone.
    Switched(Digest),
    /// The password comes.
    Asked,
    Over,
}

/// See the module.
#[derive(Debug)]
pub struct Login {
    greeting: Greeting,
    response: Response,
    state: State,
    encrypted: bool,
    /// The server's public key, in PEM.
    key: Option<String>,
}

impl Login {
    /// The login that a greeting begins, on a connection that is encrypted already or not.
    #[must_use]
    pub fn new(greeting: Greeting) -> Login {
        Login { greeting, response: Response::default(), state: State::Greeted, encrypted: false, key: None }
    }

    /// Has clients without TLS encrypt their passwords by this key, in PEM.
    pub fn set_key(&mut self, key: &str) {
        self.key = Some(key.to_owned());
    }

    /// The response of the client, once it came.
    #[must_use]
    pub fn response(&self) -> &Response {
        &self.response
    }

    /// The salt of the greeting.
    #[must_use]
    pub fn salt(&self) -> &[u8] {
        &self.greeting.salt
    }

    /// Whether the connection is encrypted.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.encrypted
    }

    /// Takes a payload of the client.
    ///
    /// # Errors
    /// If it cannot be read, or nothing is expected.
    pub fn receive(&mut self, payload: &[u8], out: &mut Outgoing) -> Result<Step> {
        match self.state {
            State::Greeted if self.asks_for_tls(payload) => {
                self.encrypted = true;
                Ok(Step::Tls)
            }
            State::Greeted => {
                self.response = Response::read(payload, self.greeting.capabilities)?;
                self.state = State::Named;
                Ok(Step::Digest)
            }
            State::Switched(digest) => {
                payload.clone_into(&mut self.response.proof);
                Ok(self.judge(digest, out))
            }
            State::Asked => Ok(self.password(payload, out)),
            State::Named | State::Over => Err(Error::Malformed("unexpected packet")),
        }
    }

    fn asks_for_tls(&self, payload: &[u8]) -> bool {
        let capabilities = payload.first_chunk().map_or(Capabilities(0), |bytes| Capabilities(u32::from_le_bytes(*bytes)));
        let offered = self.greeting.capabilities.has(Capabilities::SSL) && !self.encrypted;
        offered && payload.len() == TLS_REQUEST && capabilities.has(Capabilities::SSL)
    }

    /// The client of a session changes to another user: the login starts again, with the payload of that command.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn change_user(&mut self, payload: &[u8]) -> Result<Step> {
        self.response = Response::change(payload, self.response.capabilities)?;
        self.state = State::Named;
        Ok(Step::Digest)
    }

    /// Checks the proof against what is known of the user's password.
    pub fn prove(&mut self, digest: Digest, out: &mut Outgoing) -> Step {
        let digest = match digest {
            Digest::Either { sha1, sha2 } => self.choose(sha1, sha2),
            digest => digest,
        };
        let method = if matches!(digest, Digest::Sha1(_)) { SHA1 } else { SHA2 };
        // A client that lacks the method of the greeting names another one, which may be none at all, and sends its proof only when it is
        // asked for one.
        let waits = self.response.proof.is_empty() && !matches!(&self.response.method[..], "" | SHA2);
        let has_none = self.response.proof.is_empty() && digest == Digest::Sha2(sha2_digest(b""));
        // Without a password all methods are the same.
        let method = if has_none && waits { SHA1 } else { method };
        if !waits && (has_none || self.response.method == method) {
            return self.judge(digest, out);
        }
        if !self.response.capabilities.has(Capabilities::PLUGIN_AUTH) {
            // The one method that clients had before there were others.
            return if method == SHA1 || has_none { self.judge(digest, out) } else { self.over(Step::NoMethod) };
        }
        out.packet(|out| {
            out.push(0xfe);
            out.extend_from_slice(method.as_bytes());
            out.push(0);
            out.extend_from_slice(&self.greeting.salt);
            out.push(0);
        });
        self.state = State::Switched(digest);
        Step::Packet
    }

    /// Whether a proof that was refused is one by `mysql_native_password` of the password with this digest.
    #[doc(hidden)]
    #[must_use]
    pub fn proves_other(&self, digest: &[u8; 20]) -> bool {
        proves_sha1(digest, &self.greeting.salt, &self.response.proof)
    }

    /// The method of the client if it needs no more than is known. Without TLS not all clients send a password, but those have the older method.
    fn choose(&self, sha1: [u8; 20], sha2: Option<[u8; 32]>) -> Digest {
        let is_old = matches!(&self.response.method[..], "" | SHA1) || !self.response.capabilities.has(Capabilities::PLUGIN_AUTH);
        match sha2 {
            _ if sha1 == sha1_digest(b"") => Digest::Sha2(sha2_digest(b"")),
            _ if is_old => Digest::Sha1(sha1),
            Some(sha2) => Digest::Sha2(sha2),
            None if self.encrypted => Digest::Unknown,
            None => Digest::Sha1(sha1),
        }
    }

    fn over(&mut self, step: Step) -> Step {
        self.state = State::Over;
        step
    }

    fn judge(&mut self, digest: Digest, out: &mut Outgoing) -> Step {
        let proof = &self.response.proof[..];
        // Some clients send a zero for no password.
        if matches!(proof, [] | [0]) {
            return self.over(Step::Password(vec![]));
        }
        match digest {
            Digest::Sha1(digest) => {
                let proved = proves_sha1(&digest, &self.greeting.salt, proof);
                self.over(if proved { Step::Proved } else { Step::Refused })
            }
            Digest::Sha2(digest) if proves_sha2(&digest, &self.greeting.salt, proof) => {
                out.packet(|out| out.extend_from_slice(&[1, 3]));
                self.over(Step::Proved)
            }
            // The password may have been changed since: the client sends it.
            Digest::Sha2(_) | Digest::Unknown | Digest::Either { .. } => {
                out.packet(|out| out.extend_from_slice(&[1, 4]));
                self.state = State::Asked;
                Step::Packet
            }
        }
    }

    fn password(&mut self, payload: &[u8], out: &mut Outgoing) -> Step {
        if self.encrypted {
            return self.over(Step::Password(payload.strip_suffix(&[0]).unwrap_or(payload).to_vec()));
        }
        match (payload, &self.key) {
            ([2], Some(key)) => {
                out.packet(|out| {
                    out.push(1);
                    out.extend_from_slice(key.as_bytes());
                });
                Step::Packet
            }
            // MariaDB 10.11's programs assume TLS whenever they prefer it, which is their default. Refusing the password would not
            // take it off the wire, and the port admits only local or trusted clients without TLS.
            ([password @ .., 0], Some(_)) if payload.len() != ENCRYPTED_BYTES => self.over(Step::Password(password.to_vec())),
            (_, Some(_)) => self.over(Step::Encrypted(payload.to_vec())),
            (_, None) => self.over(Step::NoMethod),
        }
    }
}

/// The response of a client.
#[cfg(test)]
pub(crate) fn response(capabilities: Capabilities, user: &str, proof: &[u8], method: &str) -> Vec<u8> {
    let mut out = capabilities.0.to_le_bytes().to_vec();
    out.extend_from_slice(&[0; 28]);
    out.extend_from_slice(user.as_bytes());
    out.push(0);
    crate::wire::put_bytes(&mut out, proof);
    out.push(0);
    out.extend_from_slice(method.as_bytes());
    out.push(0);
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Incoming;
    use crate::scramble::client;

    const SALT: [u8; 20] = [9; 20];

    fn greeted(tls: bool) -> Login {
        let greeting = Greeting { version: "5.7.99".into(), connection: 1, salt: SALT, capabilities: Capabilities::offered(tls) };
        let mut out = Outgoing::new(0);
        greeting.write(&mut out);
        let mut incoming = Incoming::new(1000);
        incoming.push(&out.take());
        assert!(incoming.payload().unwrap().unwrap().bytes.ends_with(b"caching_sha2_password\0"));
        Login::new(greeting)
    }

    /// A login by a method, up to the answer to the proof.
    fn login(method: &str, proof: &[u8], digest: Digest) -> (Login, Step, Vec<u8>) {
        let (mut login, mut out) = (greeted(false), Outgoing::new(2));
        let hello = response(Capabilities::offered(false), "ada", proof, method);
        assert_eq!(login.receive(&hello, &mut out), Ok(Step::Digest));
        assert_eq!(login.response().user, "ada");
        let step = login.prove(digest, &mut out);
        (login, step, out.take())
    }

    #[test]
    fn a_known_password_is_proved_at_once() {
        let right = client::sha2(b"right", &SALT);
        let (_, step, sent) = login(SHA2, &right, Digest::Sha2(sha2_digest(b"right")));
        assert_eq!((step, &sent[..]), (Step::Proved, &[2, 0, 0, 2, 1, 3][..]));
        let (_, step, _) = login(SHA1, &client::sha1(b"right", &SALT), Digest::Sha1(sha1_digest(b"right")));
        assert_eq!(step, Step::Proved);
        let (_, step, _) = login(SHA1, &client::sha1(b"wrong", &SALT), Digest::Sha1(sha1_digest(b"right")));
        assert_eq!(step, Step::Refused);
        // This client may not have the method of the greeting, and waits to be asked for its own.
        let (mut waiting, step, sent) = login(SHA1, b"", Digest::Sha2(sha2_digest(b"")));
        assert_eq!((step, &sent[5..26]), (Step::Packet, SHA1.as_bytes()));
        assert_eq!(waiting.receive(b"", &mut Outgoing::new(4)), Ok(Step::Password(vec![])));
        // As MariaDB's library does while another thread loads the method.
        let (_, step, sent) = login("dummy_fallback_auth", b"", Digest::Sha2(sha2_digest(b"")));
        assert_eq!((step, &sent[5..26]), (Step::Packet, SHA1.as_bytes()));
        let (_, step, _) = login(SHA2, b"", Digest::Sha2(sha2_digest(b"right")));
        assert_eq!(step, Step::Password(vec![]));
    }

    #[test]
    fn a_user_of_the_older_method_has_the_choice() {
        let (sha1, sha2) = (sha1_digest(b"right"), sha2_digest(b"right"));
        let step = |method, proof: &[u8], sha2| login(method, proof, Digest::Either { sha1, sha2 }).1;
        assert_eq!(step(SHA1, &client::sha1(b"right", &SALT), None), Step::Proved);
        assert_eq!(step(SHA1, &client::sha1(b"wrong", &SALT), Some(sha2)), Step::Refused);
        assert_eq!(step(SHA2, &client::sha2(b"right", &SALT), Some(sha2)), Step::Proved);
        // The password is not known yet, and the connection is not encrypted.
        let (mut login, step, sent) = login(SHA2, &client::sha2(b"right", &SALT), Digest::Either { sha1, sha2: None });
        assert_eq!((step, &sent[4..9]), (Step::Packet, &b"\xfemysq"[..]));
        assert_eq!(login.receive(&client::sha1(b"right", &SALT), &mut Outgoing::new(4)), Ok(Step::Proved));
    }

    #[test]
    fn another_method_is_asked_for() {
        let digest = Digest::Sha2(sha2_digest(b"right"));
        let (mut login, step, sent) = login(SHA1, &client::sha1(b"right", &SALT), digest);
        assert_eq!((step, sent[4]), (Step::Packet, 0xfe));
        assert_eq!(login.receive(&client::sha2(b"right", &SALT), &mut Outgoing::new(4)), Ok(Step::Proved));
        assert!(login.receive(b"more", &mut Outgoing::new(0)).is_err());
    }

    #[test]
    fn an_unknown_password_needs_tls_or_a_key() {
        let (mut login, step, sent) = login(SHA2, &client::sha2(b"right", &SALT), Digest::Unknown);
        assert_eq!((step, &sent[4..]), (Step::Packet, &[1, 4][..]));
        assert_eq!(login.receive(b"right\0", &mut Outgoing::new(4)), Ok(Step::NoMethod));

        let (mut login, mut out) = (greeted(true), Outgoing::new(2));
        let asked = response(Capabilities::offered(true), "", b"", "");
        assert_eq!(login.receive(&asked[..TLS_REQUEST], &mut out), Ok(Step::Tls));
        let hello = response(Capabilities::offered(true), "ada", &client::sha2(b"right", &SALT), SHA2);
        assert_eq!(login.receive(&hello, &mut out), Ok(Step::Digest));
        assert_eq!(login.prove(Digest::Unknown, &mut out), Step::Packet);
        assert_eq!(login.receive(b"right\0", &mut out), Ok(Step::Password(b"right".to_vec())));
    }

    #[test]
    fn a_password_is_read_from_a_client_that_assumes_tls() {
        let step = |payload: &[u8]| {
            let (mut login, _, _) = login(SHA2, &client::sha2(b"right", &SALT), Digest::Unknown);
            login.set_key("unused");
            login.receive(payload, &mut Outgoing::new(4))
        };
        assert_eq!(step(b"right\0"), Ok(Step::Password(b"right".to_vec())));
        // One in 256 encrypted passwords ends with a zero.
        assert_eq!(step(&[0; ENCRYPTED_BYTES]), Ok(Step::Encrypted(vec![0; ENCRYPTED_BYTES])));
    }

    #[test]
    fn a_password_is_encrypted_by_the_key_of_the_server() {
        let key = crate::PasswordKey::generate().unwrap();
        let (mut login, _, _) = login(SHA2, &client::sha2(b"right", &SALT), Digest::Unknown);
        let mut out = Outgoing::new(4);
        login.set_key(key.public());
        assert_eq!(login.receive(&[2], &mut out), Ok(Step::Packet));
        let sent = out.take();
        let public = std::str::from_utf8(&sent[5..]).unwrap();
        let public = <rsa::PublicKey as rsa::pkcs8::DecodePublicKey>::from_public_key_pem(public).unwrap();
        let masked: Vec<u8> = b"right\0".iter().map(|byte| byte ^ SALT[0]).collect();
        let encrypted = public.oaep_encrypt::<sha1::Sha1>(&masked).unwrap();
        assert_eq!(login.receive(&encrypted, &mut out), Ok(Step::Encrypted(encrypted.clone())));
        assert_eq!(key.decrypt(&encrypted, login.salt()), Some(b"right".to_vec()));
        assert_eq!(key.decrypt(&encrypted[1..], login.salt()), None);
    }

    proptest! {
        #[test]
        fn any_payload_is_a_step_or_an_error(payloads in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..80), 1..4)) {
            let (mut login, mut out) = (greeted(true), Outgoing::new(1));
            for payload in payloads {
                if login.receive(&payload, &mut out) == Ok(Step::Digest) {
                    login.prove(Digest::Unknown, &mut out);
                }
            }
            let _ = login.change_user(&out.take());
        }

        /// A response of which bytes were changed.
        #[test]
        fn a_damaged_response_is_read_or_refused(at in 0..120usize, byte in any::<u8>(), cut in 0..120usize) {
            let mut hello = response(Capabilities::offered(true), "ada", &[5; 32], SHA2);
            hello.extend_from_slice(b"\x10\x05_name\x09a program");
            let length = hello.len();
            hello[at % length] = byte;
            hello.truncate(cut.max(1));
            let _ = greeted(true).receive(&hello, &mut Outgoing::new(1));
        }
    }
}
