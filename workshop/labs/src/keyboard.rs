//! Reads the lines that the learner types.
//!
//! The terminal is never put in raw mode, so no exit can leave it in a bad state. Reading is cancel-safe: the
//! next read gets the pending line.

use std::io::{BufRead as _, Read as _, stdin};
use std::pin::Pin;
use std::sync::LazyLock;
use std::thread;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream, Peekable};
use kit_output::out;
use tokio::sync::{Mutex, oneshot};

const LINE_BYTES_MAX: u64 = 4096;
/// A line that can be read within this time counts as typed ahead, before its prompt appeared.
const TYPE_AHEAD_WINDOW: Duration = Duration::from_millis(30);

/// The lines of stdin. The stream owns the read in progress, so a cancelled caller loses no line.
static LINES: LazyLock<Mutex<Peekable<BoxStream<'static, String>>>> = LazyLock::new(|| {
    let lines = stream::unfold((), |()| async { Some((read_stdin_line().await?, ())) });
    Mutex::new(lines.boxed().peekable())
});

/// Prints the prompt, and returns the answer as [`line()`] does.
pub(crate) async fn ask(prompt: &str) -> Option<String> {
    out!("{prompt} ");
    line().await
}

/// Returns the next line in lower case, without the spaces around it. Returns `None` after the end of the
/// input.
pub(crate) async fn line() -> Option<String> {
    LINES.lock().await.next().await
}

/// Returns whether a line asks to leave the workshop.
pub(crate) fn means_quit(line: &str) -> bool {
    ["q", "quit", "exit", "salir"].contains(&line)
}

/// Discards each Enter that was pressed during a wait. It would close the result before the learner has read
/// it.
pub(crate) async fn discard_pending_enters() {
    let mut lines = LINES.lock().await;
    loop {
        let empty_line = Pin::new(&mut *lines).next_if(String::is_empty);
        let Ok(Some(_)) = tokio::time::timeout(TYPE_AHEAD_WINDOW, empty_line).await else { return };
    }
}

/// Reads and normalizes one line. Returns `None` at the end of the input, or after an error.
async fn read_stdin_line() -> Option<String> {
    // Read on a detached thread, so that a blocked read does not delay the exit after Ctrl-C.
    let (line_tx, line_rx) = oneshot::channel();
    thread::spawn(|| {
        let mut bytes = Vec::new();
        let byte_count = stdin().lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes);
        if byte_count.is_ok_and(|count| count > 0) {
            let _ = line_tx.send(String::from_utf8_lossy(&bytes).trim().to_lowercase());
        }
    });
    line_rx.await.ok()
}
