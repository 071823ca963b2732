//! A minimal MySQL client that can send a statement now and read its result later.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use sha1::{Digest, Sha1};

/// Local files, protocol 4.1, a database in the login, and authentication plugins.
const CAPABILITIES: u32 = 1 << 3 | 1 << 7 | 1 << 9 | 1 << 15 | 1 << 19;
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(120));

pub struct Connection(TcpStream);

impl Connection {
    /// Logs in as a user without a password.
    pub fn new(address: &str, user: &str) -> Connection {
        let mut connection = Connection(TcpStream::connect(address).unwrap());
        connection.0.set_read_timeout(TIMEOUT).unwrap();
        connection.read();
        connection.write(
            1,
            &[&CAPABILITIES.to_le_bytes()[..], &[0; 28], user.as_bytes(), b"\0\0stoa\0caching_sha2_password\0"].concat(),
        );
        assert_eq!(connection.result(), "");
        connection
    }

    /// Logs in by `mysql_native_password`, or returns the error.
    pub fn with_password(address: &str, user: &str, password: &str) -> Result<Connection, String> {
        let mut connection = Connection(TcpStream::connect(address).unwrap());
        connection.0.set_read_timeout(TIMEOUT).unwrap();
        let greeting = connection.read();
        let rest = &greeting[1..].splitn(2, |byte| *byte == 0).nth(1).unwrap()[4..];
        let (salt, hash) = ([&rest[..8], &rest[27..39]].concat(), Sha1::digest(password));
        let mask = Sha1::new().chain_update(salt).chain_update(Sha1::digest(hash)).finalize();
        let proof: Vec<u8> = hash.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect();
        let login =
            [&CAPABILITIES.to_le_bytes()[..], &[0; 28], user.as_bytes(), &[0, 20], &proof, b"stoa\0mysql_native_password\0"];
        connection.write(1, &login.concat());
        let mut reply = connection.read();
        if reply[0] == 0xfe {
            // The user is unknown or has the other method. An empty password ends that.
            connection.write(3, &[]);
            reply = connection.read();
        }
        match &reply[..] {
            [0xff, low, high, text @ ..] => {
                Err(format!("error {} {}", u16::from_le_bytes([*low, *high]), String::from_utf8_lossy(&text[6..])))
            }
            _ => Ok(connection),
        }
    }

    /// Takes a level of `schedules.txt`.
    pub fn set_level(&mut self, level: &str) {
        self.ok(&match level {
            "INNODB" => "SET transaction_isolation = 'AUTO', innodb_snapshot_isolation = OFF".to_owned(),
            level => format!("SET transaction_isolation = '{level}'"),
        });
    }

    /// Sends a command of the protocol, and returns the first packet of the reply.
    pub fn command(&mut self, payload: &[u8]) -> String {
        self.write(0, payload);
        String::from_utf8_lossy(&self.read()).into_owned()
    }

    fn write(&mut self, number: u8, payload: &[u8]) {
        self.0.write_all(&[&payload.len().to_le_bytes()[..3], &[number], payload].concat()).unwrap();
    }

    fn read(&mut self) -> Vec<u8> {
        let mut header = [0; 4];
        self.0.read_exact(&mut header).unwrap();
        let mut payload = vec![0; u32::from_le_bytes(header) as usize & 0xff_ffff];
        self.0.read_exact(&mut payload).unwrap();
        payload
    }

    /// Sends a statement. The contents of a local file are its name.
    pub fn send(&mut self, sql: &str) {
        self.write(0, &[&[3], sql.as_bytes()].concat());
        if sql.starts_with("LOAD DATA LOCAL") {
            let request = self.read();
            self.write(2, &request[1..]);
            self.write(3, &[]);
        }
    }

    /// Begins a load into `t` and never ends its file. Returns the result, after which the connection must close.
    pub fn stall_load(mut self) -> String {
        self.write(0, b"\x03LOAD DATA LOCAL INFILE 'x' INTO TABLE t");
        assert_eq!(self.read(), b"\xfbx");
        self.write(2, b"-7\t0\n");
        let result = self.result();
        assert_eq!(self.0.read(&mut [0]).unwrap(), 0);
        result
    }

    /// Gives the statement a moment, and tells whether it is still running.
    pub fn is_waiting(&self) -> bool {
        self.0.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        let is_silent = self.0.peek(&mut [0]).is_err();
        self.0.set_read_timeout(TIMEOUT).unwrap();
        is_silent
    }

    /// The values of a result, separated by spaces, or `error CODE message`. Values must be shorter than 64 KiB.
    pub fn result(&mut self) -> String {
        self.read_result(|_| String::new())
    }

    /// The same, but a statement without rows gives its OK packet, which has its counts and its insert id.
    pub fn result_with_status(&mut self) -> String {
        self.read_result(|packet| packet.escape_ascii().to_string())
    }

    fn read_result(&mut self, status: fn(&[u8]) -> String) -> String {
        let (mut values, mut sections) = (vec![], 0);
        loop {
            match &self.read()[..] {
                [0xff, low, high, text @ ..] => {
                    return format!("error {} {}", u16::from_le_bytes([*low, *high]), String::from_utf8_lossy(&text[6..]));
                }
                [0, packet @ ..] if sections == 0 => return status(packet),
                [0xfe, ..] if sections == 1 => return values.join(" "),
                [0xfe, ..] => sections += 1,
                _ if sections == 0 => {}
                mut row => {
                    while let [length, rest @ ..] = row {
                        let value;
                        (value, row) = match *length {
                            0xfb => (&b"NULL"[..], rest),
                            0xfc => rest[2..].split_at(usize::from(u16::from_le_bytes([rest[0], rest[1]]))),
                            length => rest.split_at(usize::from(length)),
                        };
                        values.push(String::from_utf8_lossy(value).into_owned());
                    }
                }
            }
        }
    }

    /// Runs statements up to the first error, and returns the last result.
    pub fn run(&mut self, statements: &str) -> String {
        let mut result = String::new();
        for sql in statements.split("; ") {
            self.send(sql);
            result = self.result();
            if result.starts_with("error") {
                break;
            }
        }
        result
    }

    pub fn ok(&mut self, statements: &str) -> String {
        let result = self.run(statements);
        assert!(!result.starts_with("error"), "{statements}: {result}");
        result
    }
}
