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
    std::io::pipe().expect("a pipe").1
}

/// Returns both ends of a pipe that is full of empty lines. A write blocks until the test reads.
pub async fn full_pipe() -> (pipe::Receiver, OwnedFd) {
    let (writer, reader) = pipe::pipe().expect("a pipe");
    writer.writable().await.expect("an empty pipe");
    while writer.try_write(&[b'\n'; 512]).is_ok() {}
    (reader, writer.into_blocking_fd().expect("a pipe"))
}

/// Opens `/dev/full`, where every write fails. Linux only.
pub fn full_disk() -> File {
    File::options().write(true).open("/dev/full").expect("Linux has /dev/full")
}

/// Waits for a program to exit, after sending a signal such as `TERM` if one is given.
pub async fn end_of(program: Child, signal: Option<&str>) -> Output {
    if let Some(signal) = signal {
        crate::signal(program.id().expect("the program runs"), signal);
    }
    let ended = tokio::time::timeout(DEADLINE, program.wait_with_output()).await;
    ended.expect("the program ends").expect("the program was started here")
}
