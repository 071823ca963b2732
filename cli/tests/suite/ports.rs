//! Reserved ports on the loopback interface.
//!
//! The system gives a port that nothing is bound to to the next program that asks for a free one, such as a node of another test. A socket
//! that is bound and does not listen prevents that. A node can still listen there, and connections are refused while none does.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use socket2::{Domain, Socket, Type};

/// A port that only programs which name it can listen on.
pub struct Reserved(Socket);

impl Reserved {
    /// A free port.
    pub fn any() -> Reserved {
        Reserved::port(0).unwrap()
    }

    /// This port; an error while a program listens on it.
    pub fn port(port: u16) -> io::Result<Reserved> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
        Ok(Reserved(socket))
    }

    pub fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap().as_socket().unwrap()
    }
}

#[test]
fn a_reserved_port_refuses_connections_until_a_node_listens_and_is_given_to_no_other() {
    let reserved: Vec<Reserved> = (0..100).map(|_| Reserved::any()).collect();
    // Of some 7,000 ports that the system chooses from, about 70 of these choices would be reserved ones.
    for _ in 0..5000 {
        let given = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert!(reserved.iter().all(|port| port.address() != given), "{given}");
    }
    let address = reserved[0].address();
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    let _node = TcpListener::bind(address).unwrap();
    TcpStream::connect(address).unwrap();
}
