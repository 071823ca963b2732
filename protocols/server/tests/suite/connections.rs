//! Connections that pipeline commands, stall, disconnect, or outnumber the threads of the port.

use crate::client::{Client, serve};

fn send_query(client: &mut Client, sql: &str) {
    client.send(0, &[b"\x03", sql.as_bytes()].concat());
}

#[test]
fn pipelined_commands_of_many_clients_are_answered_in_order() {
    let server = serve("");
    let mut clients = Vec::from_iter((0..50).map(|_| Client::new(server.listener.address())));
    for client in &mut clients {
        for n in 0..10 {
            send_query(client, &format!("SET @n = {n}"));
            send_query(client, "SELECT @n");
        }
        client.send(0, b"\x01");
    }
    for client in &mut clients {
        for n in 0..10 {
            client.response(0).unwrap();
            assert_eq!(client.response(0).unwrap(), [[[Some(n.to_string())]]]);
        }
        assert_eq!(client.read(1), None);
    }
}

#[test]
fn a_disconnect_cancels_the_running_command() {
    let server = serve("");
    let [mut gone, mut other] = [(); 2].map(|()| Client::new(server.listener.address()));
    assert_eq!(gone.value("SELECT GET_LOCK('x', 0)"), "1");
    send_query(&mut gone, "SELECT SLEEP(600)");
    drop(gone);
    assert_eq!(other.value("SELECT GET_LOCK('x', 20)"), "1");
}

#[test]
fn kill_releases_the_locks_of_a_client_that_does_not_read() {
    let server = serve("");
    let [mut stalled, mut other] = [(); 2].map(|()| Client::new(server.listener.address()));
    assert_eq!(stalled.value("SELECT GET_LOCK('x', 0)"), "1");
    send_query(&mut stalled, "SELECT repeat('x', 15000000)");
    stalled.stream.peek(&mut [0]).unwrap();
    other.results(&format!("KILL {}", stalled.number)).unwrap();
    assert_eq!(other.value("SELECT GET_LOCK('x', 20)"), "1");
}
