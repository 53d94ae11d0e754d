//! [`File`]: the file of one output, with the thread that writes it.
//!
//! The text waits in a queue of a few megabytes. If the disk is slower than the test, the test waits: no
//! sample is dropped, and the memory does not grow. Each piece ends with a whole line, so a process that is
//! killed leaves no half line.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::thread;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::limits::{OUTPUT_PIECE_BYTES, OUTPUT_PIECES, OUTPUT_STALL};

pub(super) struct File {
    pub(super) path: String,
    /// Whether the test had to wait for room in the queue.
    pub(super) has_delayed: bool,
    /// The device and the number of the file, or zeros for the standard output.
    id: (u64, u64),
    text: Vec<u8>,
    /// The queue, or why nothing more can be written.
    queue: Result<SyncSender<Piece>, String>,
    result: Receiver<io::Result<()>>,
}

enum Piece {
    Text(Vec<u8>),
    /// Makes the text so far readable in a packed file.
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
        let (queue, pieces) = mpsc::sync_channel(OUTPUT_PIECES);
        let (ended, result) = mpsc::channel();
        let is_packed = path.ends_with(".gz");
        let write = move || match file {
            None => copy(&pieces, &mut Stdout),
            Some(file) if is_packed => {
                let mut packed = GzEncoder::new(file, Compression::fast());
                copy(&pieces, &mut packed).and_then(|()| packed.try_finish())
            }
            Some(mut file) => copy(&pieces, &mut file),
        };
        thread::Builder::new().spawn(move || ended.send(write())).map_err(failed)?;
        Ok(Self { path: path.to_owned(), has_delayed: false, id, text: Vec::new(), queue: Ok(queue), result })
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.id == other.id
    }

    /// Returns the text that the next lines are added to.
    pub(super) fn text(&mut self) -> &mut Vec<u8> {
        &mut self.text
    }

    pub(super) fn pass_on_if_full(&mut self) {
        if self.text.len() >= OUTPUT_PIECE_BYTES {
            self.pass_on();
        }
    }

    pub(super) fn flush(&mut self) -> Result<(), String> {
        self.pass_on();
        self.send(Piece::Flush);
        self.queue.as_ref().map(drop).map_err(String::clone)
    }

    pub(super) fn close(mut self) -> Result<(), String> {
        self.pass_on();
        // This fills the queue behind the text, so each piece has the whole time limit for itself.
        for _ in 0..OUTPUT_PIECES {
            self.send(Piece::Text(Vec::new()));
        }
        drop(std::mem::replace(&mut self.queue, Err(String::new()))?);
        self.end()
    }

    fn pass_on(&mut self) {
        // With room for the batch that makes it full.
        let text = std::mem::replace(&mut self.text, Vec::with_capacity(OUTPUT_PIECE_BYTES + 8192));
        self.send(Piece::Text(text));
    }

    fn send(&mut self, mut piece: Piece) {
        let began = Instant::now();
        while let Ok(queue) = &self.queue {
            piece = match queue.try_send(piece) {
                Ok(()) => return,
                Err(TrySendError::Full(piece)) if began.elapsed() < OUTPUT_STALL => piece,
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

    /// Waits for the end of the thread.
    fn end(&self) -> Result<(), String> {
        let result = self.result.recv_timeout(OUTPUT_STALL).map_err(|_| self.stalled())?;
        result.map_err(|error| format!("cannot write {}: {error}", self.path))
    }

    fn stalled(&self) -> String {
        format!("cannot write {}: it has accepted nothing for {} seconds", self.path, OUTPUT_STALL.as_secs())
    }
}

fn copy(pieces: &Receiver<Piece>, to: &mut impl Write) -> io::Result<()> {
    for piece in pieces {
        match piece {
            Piece::Text(text) => to.write_all(&text)?,
            Piece::Flush => to.flush()?,
        }
    }
    Ok(())
}

/// The standard output. Its own queue has no limit, so each write waits until that is empty.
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
