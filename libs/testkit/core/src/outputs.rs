//! Failing outputs (closed or full pipes, a full disk), for testing how programs handle them.

use std::fs::File;
use std::io::PipeWriter;
use std::os::fd::OwnedFd;
use std::process::Output;

use tokio::net::unix::pipe;
use tokio::process::Child;

use crate::DEADLINE;

/// Returns a pipe whose reader has gone, as after `| head`.
pub fn closed_pipe() -> PipeWriter {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    writer
}

/// Returns both ends of a pipe that is full of empty lines. A write blocks until the test reads.
pub async fn full_pipe() -> (pipe::Receiver, OwnedFd) {
    let (writer, reader) = pipe::pipe().expect("a pipe");
    writer.writable().await.expect("an empty pipe");

    // A non-blocking write fails once the kernel's buffer is full.
    while writer.try_write(&[b'\n'; 512]).is_ok() {}
    (reader, writer.into_blocking_fd().expect("a pipe"))
}

/// Opens `/dev/full`, where every write fails. Linux only.
pub fn full_disk() -> File {
    File::options().write(true).open("/dev/full").expect("Linux has /dev/full")
}

/// Sends the `signal`, such as `TERM`, if there is one. Then waits for the program to exit, and returns its
/// output.
pub async fn end_of(program: Child, signal: Option<&str>) -> Output {
    if let Some(signal) = signal {
        crate::signal(program.id().expect("the program runs"), signal);
    }

    let result = tokio::time::timeout(DEADLINE, program.wait_with_output()).await;
    result.expect("the program ends").expect("the program was started here")
}
