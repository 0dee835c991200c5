//! Loopback ports for servers that cannot choose their own.
//!
//! A server opens its port seconds after a test has found the port free, and several test processes
//! run at once. So each process takes its ports from blocks of its own. The process claims a block
//! by listening on the block's first port, which the kernel frees however the process ends.

use std::{
    io,
    net::{Ipv4Addr, TcpListener},
    ops::Range,
    sync::{Mutex, PoisonError},
};

use crate::TestbedError;

/// These are below the ephemeral range (from 32768 on Linux, 49152 elsewhere), so that no outgoing
/// connection takes a port before its server has started.
const PORTS: Range<u16> = 10_240..32_000;
const BLOCK_SIZE: u16 = 64;

/// Returns a free port that no test process has been given, unless that process has ended.
pub fn free_port() -> Result<u16, TestbedError> {
    static BLOCKS: Mutex<Blocks> = Mutex::new(Blocks::new());

    BLOCKS.lock().unwrap_or_else(PoisonError::into_inner).take_port().map_err(TestbedError::NoPort)
}

/// Fails if `port` is in use.
pub fn require_port(name: &str, port: u16) -> Result<(), TestbedError> {
    listen(port).map(drop).map_err(|_| TestbedError::PortTaken { name: name.to_owned(), port })
}

fn listen(port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
}

/// The blocks of one process.
struct Blocks {
    claims: Vec<TcpListener>,
    unused: Range<u16>,
}

impl Blocks {
    const fn new() -> Self {
        Self { claims: Vec::new(), unused: 0..0 }
    }

    fn take_port(&mut self) -> io::Result<u16> {
        loop {
            if let Some(port) = self.unused.find(|port| listen(*port).is_ok()) {
                return Ok(port);
            }
            self.claim_another()?;
        }
    }

    fn claim_another(&mut self) -> io::Result<()> {
        // Processes begin at different blocks, because the servers of a process that has just ended
        // may still call their old ports.
        let mut first_ports: Vec<_> = PORTS.step_by(BLOCK_SIZE.into()).collect();
        let offset = std::process::id() as usize % first_ports.len();
        first_ports.rotate_left(offset);

        let mut last_error = io::ErrorKind::AddrInUse.into();
        for first in first_ports {
            match listen(first) {
                Ok(claim) => {
                    self.claims.push(claim);
                    self.unused = first + 1..first + BLOCK_SIZE;
                    return Ok(());
                }
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_port_is_given_twice_although_no_server_has_opened_it_yet() {
        let mut processes = [Blocks::new(), Blocks::new()];
        let mut given = BTreeSet::new();

        for _ in 0..3 * BLOCK_SIZE {
            for process in &mut processes {
                let port = process.take_port().unwrap();
                assert!(PORTS.contains(&port), "{port}");
                assert!(given.insert(port), "{port} was given twice");
            }
        }
    }

    #[test]
    fn a_port_of_another_program_is_not_given() {
        let mut blocks = Blocks::new();
        let other = listen(0).unwrap();
        let taken = other.local_addr().unwrap().port();
        blocks.unused = taken..taken + 1;

        assert_ne!(blocks.take_port().unwrap(), taken);
        require_port("etcd", taken).unwrap_err();
    }
}
