//! [`File`]: one output file and its writer thread.
//!
//! A bounded queue of a few megabytes provides backpressure: if the disk is too slow, the test waits, so no
//! sample is dropped and memory does not grow. Each chunk ends at a line break, so a killed process leaves no
//! partial line.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::thread;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::limits::{OUTPUT_CHUNK_BYTES, OUTPUT_CHUNKS, OUTPUT_STALL};

pub(super) struct File {
    pub(super) path: String,
    /// Whether the test had to wait for room in the queue.
    pub(super) has_delayed: bool,
    /// The device and inode numbers, or zeros for standard output.
    id: (u64, u64),
    text: Vec<u8>,
    /// The queue, or why nothing more can be written.
    queue: Result<SyncSender<Chunk>, String>,
    result: Receiver<io::Result<()>>,
}

enum Chunk {
    Text(Vec<u8>),
    /// Flushes the gzip encoder, so that everything written so far can be read.
    Flush,
}

impl File {
    pub(super) fn create(path: &str) -> Result<Self, String> {
        let failed = |error| format!("cannot write {path}: {error}");
        // The process may have replaced its standard output by a pipe, to filter the lines of goose.
        let is_stdout = path == "-" || path == "/dev/stdout";
        let file = if is_stdout { None } else { Some(fs::File::create(path).map_err(failed)?) };
        let metadata = file.as_ref().map(fs::File::metadata).transpose().map_err(failed)?;
        let id = metadata.map_or((0, 0), |it| (it.dev(), it.ino()));
        let (queue, chunks) = mpsc::sync_channel(OUTPUT_CHUNKS);
        let (ended, result) = mpsc::channel();
        let is_compressed = path.ends_with(".gz");
        let write = move || match file {
            None => copy(&chunks, &mut Stdout),
            Some(file) if is_compressed => {
                let mut compressed = GzEncoder::new(file, Compression::fast());
                copy(&chunks, &mut compressed).and_then(|()| compressed.try_finish())
            }
            Some(mut file) => copy(&chunks, &mut file),
        };
        thread::Builder::new().spawn(move || ended.send(write())).map_err(failed)?;
        Ok(Self { path: path.to_owned(), has_delayed: false, id, text: Vec::new(), queue: Ok(queue), result })
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.id == other.id
    }

    /// Returns the buffer to append lines to.
    pub(super) fn text(&mut self) -> &mut Vec<u8> {
        &mut self.text
    }

    pub(super) fn enqueue_if_full(&mut self) {
        if self.text.len() >= OUTPUT_CHUNK_BYTES {
            self.enqueue();
        }
    }

    pub(super) fn flush(&mut self) -> Result<(), String> {
        self.enqueue();
        self.send(Chunk::Flush);
        self.queue.as_ref().map(drop).map_err(String::clone)
    }

    pub(super) fn close(mut self) -> Result<(), String> {
        self.enqueue();
        // Fill the queue with empty chunks, so that the stall timeout applies to each queued chunk, not to
        // all together.
        for _ in 0..OUTPUT_CHUNKS {
            self.send(Chunk::Text(Vec::new()));
        }
        drop(std::mem::replace(&mut self.queue, Err(String::new()))?);
        self.end()
    }

    fn enqueue(&mut self) {
        // Leave spare capacity for the batch that crosses the chunk size.
        let text = std::mem::replace(&mut self.text, Vec::with_capacity(OUTPUT_CHUNK_BYTES + 8192));
        self.send(Chunk::Text(text));
    }

    fn send(&mut self, mut chunk: Chunk) {
        let began = Instant::now();
        while let Ok(queue) = &self.queue {
            chunk = match queue.try_send(chunk) {
                Ok(()) => return,
                Err(TrySendError::Full(chunk)) if began.elapsed() < OUTPUT_STALL => chunk,
                Err(TrySendError::Full(_)) => {
                    self.queue = Err(self.stalled());
                    return;
                }
                Err(TrySendError::Disconnected(_)) => {
                    self.queue = Err(self.end().err().unwrap_or_default());
                    return;
                }
            };
            self.has_delayed = true;
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Waits for the writer thread's result.
    fn end(&self) -> Result<(), String> {
        let result = self.result.recv_timeout(OUTPUT_STALL).map_err(|_| self.stalled())?;
        result.map_err(|error| format!("cannot write {}: {error}", self.path))
    }

    fn stalled(&self) -> String {
        format!("cannot write {}: it has accepted nothing for {} seconds", self.path, OUTPUT_STALL.as_secs())
    }
}

fn copy(chunks: &Receiver<Chunk>, to: &mut impl Write) -> io::Result<()> {
    for chunk in chunks {
        match chunk {
            Chunk::Text(text) => to.write_all(&text)?,
            Chunk::Flush => to.flush()?,
        }
    }
    Ok(())
}

/// Standard output with backpressure. Its own queue is unbounded, so each write waits for it to drain.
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
