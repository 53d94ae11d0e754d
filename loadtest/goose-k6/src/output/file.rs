//! [`File`]: one `--out` file and its writer thread.
//!
//! A bounded queue of a few megabytes provides backpressure: if the disk is too slow, the test waits, so no
//! sample is dropped and memory does not grow. Each chunk ends at a line break, so a process that is killed
//! between two writes leaves no partial line in an uncompressed file.

use std::io::{self, Write};
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::thread;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;

use super::Destination;
use crate::limits::{OUTPUT_CHUNK_BYTES, OUTPUT_CHUNKS, OUTPUT_STALL_TIMEOUT};

/// Extra buffer capacity for the batch that crosses the chunk size.
const SPARE_BUFFER_BYTES: usize = 8192;
const FULL_QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(1);

pub(super) struct File {
    pub(super) path: String,
    /// Whether the test had to wait for room in the queue.
    pub(super) has_delayed: bool,
    /// The lines that have not been queued yet.
    buffer: Vec<u8>,
    /// The queue, or why nothing more can be written.
    queue: Result<SyncSender<Chunk>, String>,
    /// Receives the writer thread's result when it exits.
    result_rx: Receiver<io::Result<()>>,
}

enum Chunk {
    Text(Vec<u8>),
    /// Flushes the gzip encoder, so that everything written so far can be read.
    Flush,
}

impl File {
    /// Empties the file, and starts its writer thread. A path that ends in `.gz` is compressed.
    pub(super) fn start(destination: Destination) -> Result<Self, String> {
        let path = destination.path.clone();
        let write_error = |error| format!("cannot write {path}: {error}");
        let file = destination.truncate().map_err(write_error)?;

        let (queue, chunks) = mpsc::sync_channel(OUTPUT_CHUNKS);
        let (result_tx, result_rx) = mpsc::channel();
        let is_compressed = path.ends_with(".gz");
        let write = move || match file {
            None => write_chunks(&chunks, &mut Stdout),
            Some(file) if is_compressed => {
                let mut compressed = GzEncoder::new(file, Compression::fast());
                write_chunks(&chunks, &mut compressed).and_then(|()| compressed.try_finish())
            }
            Some(mut file) => write_chunks(&chunks, &mut file),
        };
        thread::Builder::new().spawn(move || result_tx.send(write())).map_err(write_error)?;

        Ok(Self { path, has_delayed: false, buffer: Vec::new(), queue: Ok(queue), result_rx })
    }

    /// Returns the buffer to append lines to.
    pub(super) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    pub(super) fn enqueue_if_full(&mut self) {
        if self.buffer.len() >= OUTPUT_CHUNK_BYTES {
            self.enqueue();
        }
    }

    /// Queues the buffered lines without waiting for them to be written. Fails if the output has failed.
    pub(super) fn flush(&mut self) -> Result<(), String> {
        self.enqueue();
        self.send(Chunk::Flush);
        match &self.queue {
            Ok(_) => Ok(()),
            Err(error) => Err(error.clone()),
        }
    }

    /// Waits until everything has been written.
    pub(super) fn close(mut self) -> Result<(), String> {
        self.enqueue();
        // Push the remaining text through the queue with empty chunks. Each `send` has its own stall timeout,
        // so a slow writer does not fail as long as it makes progress.
        for _ in 0..OUTPUT_CHUNKS {
            self.send(Chunk::Text(Vec::new()));
        }

        // Dropping the sender lets the writer thread finish.
        let queue = std::mem::replace(&mut self.queue, Err(String::new()))?;
        drop(queue);
        self.wait_for_writer()
    }

    fn enqueue(&mut self) {
        let text =
            std::mem::replace(&mut self.buffer, Vec::with_capacity(OUTPUT_CHUNK_BYTES + SPARE_BUFFER_BYTES));
        self.send(Chunk::Text(text));
    }

    /// Queues a chunk, waiting for room if necessary. If the writer has stalled or failed, the error replaces
    /// the queue.
    fn send(&mut self, mut chunk: Chunk) {
        let start = Instant::now();
        while let Ok(queue) = &self.queue {
            chunk = match queue.try_send(chunk) {
                Ok(()) => return,
                Err(TrySendError::Full(chunk)) if start.elapsed() < OUTPUT_STALL_TIMEOUT => chunk,
                Err(TrySendError::Full(_)) => {
                    self.queue = Err(self.stall_error());
                    return;
                }
                Err(TrySendError::Disconnected(_)) => {
                    self.queue = Err(self.wait_for_writer().err().unwrap_or_default());
                    return;
                }
            };
            self.has_delayed = true;
            thread::sleep(FULL_QUEUE_POLL_INTERVAL);
        }
    }

    /// Waits for the writer thread's result.
    fn wait_for_writer(&self) -> Result<(), String> {
        let result = self.result_rx.recv_timeout(OUTPUT_STALL_TIMEOUT).map_err(|_| self.stall_error())?;
        result.map_err(|error| format!("cannot write {}: {error}", self.path))
    }

    fn stall_error(&self) -> String {
        format!(
            "cannot write {}: it has accepted nothing for {} seconds",
            self.path,
            OUTPUT_STALL_TIMEOUT.as_secs()
        )
    }
}

fn write_chunks(chunks: &Receiver<Chunk>, writer: &mut impl Write) -> io::Result<()> {
    for chunk in chunks {
        match chunk {
            Chunk::Text(text) => writer.write_all(&text)?,
            Chunk::Flush => writer.flush()?,
        }
    }
    Ok(())
}

/// Standard output with backpressure. `kit_output`'s queue is unbounded, so each write waits for it to drain.
struct Stdout;

impl Write for Stdout {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        kit_output::stdout().write_all(text)?;
        kit_output::flush(Duration::MAX);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
