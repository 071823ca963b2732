//! What a client can send, as a login and commands behind it: for the fuzz target, and for a test with seeded bytes.

use stoa_mysql::{Capabilities, Command, Digest, Greeting, Incoming, Login, Outgoing, Parameters, Step};

/// Reads the bytes of a client as a server does.
pub fn run(bytes: &[u8]) {
    let capabilities = Capabilities::offered(true);
    let greeting = Greeting { version: "5.7.99".to_owned(), connection: 1, salt: [7; 20], capabilities };
    let (mut login, mut incoming) = (Login::new(greeting), Incoming::new(1 << 20));
    let (mut out, mut parameters) = (Outgoing::new(0), Parameters::new(3));
    incoming.push(bytes);
    while let Ok(Some(payload)) = incoming.payload() {
        if let Ok(Step::Digest) = login.receive(&payload.bytes, &mut out) {
            login.prove(Digest::Unknown, &mut out);
        }
        match Command::read(&payload.bytes) {
            Ok(Command::Execute { values, .. }) => drop(parameters.read(values)),
            Ok(Command::LongData { parameter, bytes, .. }) => drop(parameters.add(parameter, bytes, 1 << 20)),
            Ok(Command::ChangeUser(payload)) => drop(login.change_user(payload)),
            _ => {}
        }
        incoming.expect(payload.next);
        drop(out.take());
    }
}
