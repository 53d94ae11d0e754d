//! Formats what a lab prints, and reads what the learner types.

use std::io::stdin;
use std::thread;
use std::time::Duration;

use kit_output::out;
use tokio::sync::oneshot;

/// Columns of a printed paragraph.
const WIDTH: usize = 80;

pub(crate) fn paragraph(text: &str) -> String {
    textwrap::fill(text, WIDTH)
}

/// The first row has the heads.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    textwrap::indent(&service_kit::table(rows[0].clone()).add_rows(&rows[1..]).trim_fmt(), "  ")
}

/// `2.4 s`, `24 ms`, or `0.3 ms`.
pub(crate) fn time(time: Duration) -> String {
    match time.as_millis() {
        0..10 => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
        ms @ 10..1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}

/// Asks until the answer is the number of a guess, or empty.
pub(crate) async fn ask(question: &str, guesses: usize) -> anyhow::Result<Option<usize>> {
    loop {
        let line = read_line(&format!("{question} (1-{guesses})")).await?;
        let guess = line.trim_end_matches('.').parse().ok().filter(|guess| (1..=guesses).contains(guess));
        if guess.is_some() || line.is_empty() {
            return Ok(guess);
        }
    }
}

/// Returns the next line, which is empty at the end of the input.
pub(crate) async fn read_line(prompt: &str) -> anyhow::Result<String> {
    out!("{} ", paragraph(prompt));
    // A separate thread reads, because it does not delay the end of the program after Ctrl-C.
    let (sender, line) = oneshot::channel();
    thread::spawn(|| sender.send(stdin().lines().next()));
    Ok(line.await?.transpose()?.unwrap_or_default().trim().to_owned())
}
