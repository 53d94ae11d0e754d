//! What the screens of the workshop share: the heading, the keys and the prompt. They are made for 80 columns and 24 lines.

use console::style;
use exercises::plan::Part;
use exercises::{Lang, Task, tr};
use kit_output::{out, outln};
use tokio_util::sync::CancellationToken;

use super::folder::Folder;
use super::progress::{Progress, name};
use crate::keyboard;
use crate::page::Page;
use crate::terminal::WIDTH;

/// Where the learner wants to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    /// To the next step without a tick.
    Forward,
    Back,
    To(Part),
    Path,
    Quit,
}

/// A line that the learner has typed.
pub(super) enum Input {
    Move(Move),
    Enter,
    /// The screen decides what it means.
    Text(String),
}

impl Input {
    /// The keys of both languages always work. None is a letter from A to F, which are the guesses of a lab.
    fn parse(line: String) -> Self {
        match line.as_str() {
            "" => Self::Enter,
            "s" | "skip" | "n" | "next" | "saltar" | "siguiente" => Self::Move(Move::Forward),
            "<" | "back" | "volver" | "atrás" | "atras" => Self::Move(Move::Back),
            "l" | "list" | "lista" => Self::Move(Move::Path),
            word if keyboard::means_quit(word) => Self::Move(Move::Quit),
            _ => Self::Text(line),
        }
    }
}

/// The learner's terminal.
pub(super) struct Screen {
    /// Is cancelled by Ctrl-C.
    pub(super) stop: CancellationToken,
}

impl Screen {
    /// Waits for the next line. Ctrl-C and the end of the input mean "quit".
    pub(super) async fn input(&self) -> Input {
        let line = self.stop.run_until_cancelled(keyboard::line()).await.flatten();
        if line.is_none() {
            outln!();
        }
        line.map_or(Input::Move(Move::Quit), Input::parse)
    }

    pub(super) async fn ask(&self, prompt: &str) -> Input {
        out!("{prompt} {} ", style(">").cyan().bold());
        self.input().await
    }

    /// Asks until the learner leaves the screen.
    pub(super) async fn ask_for_move(&self, prompt: &str, at_enter: Move, lang: Lang) -> Move {
        loop {
            match self.ask(prompt).await {
                Input::Move(next) => return next,
                Input::Enter => return at_enter,
                Input::Text(_) => explain_keys(lang),
            }
        }
    }
}

/// The part of the plan that is on the screen.
pub(super) struct Step<'a> {
    pub(super) screen: &'a Screen,
    pub(super) folder: &'a Folder,
    pub(super) progress: &'a mut Progress,
    pub(super) part: Part,
}

impl Step<'_> {
    /// Clears the screen, and prints the heading.
    pub(super) fn begin(&self) {
        let (lang, steps) = (self.progress.lang(), self.progress.parts().len());
        let (step, name) = (self.progress.step_of(self.part), name(self.part, lang));
        let place = tr!(lang, "{name} · step {step} of {steps}", "{name} · paso {step} de {steps}");
        heading(&title(self.part, lang), &place);
    }

    /// Saves that this step is done, and that the learner continues after it.
    pub(super) fn tick(&mut self) -> anyhow::Result<()> {
        if !self.progress.done.contains(&self.part) {
            self.progress.done.push(self.part);
        }
        self.progress.at = self.progress.open_after(self.part);
        self.folder.save(self.progress)
    }

    pub(super) fn untick(&mut self) -> anyhow::Result<()> {
        self.progress.done.retain(|part| *part != self.part);
        self.progress.at = self.part;
        self.folder.save(self.progress)
    }

    /// Returns the line that ends a step with a tick.
    pub(super) fn done(&self) -> String {
        let lang = self.progress.lang();
        let (name, title) = (name(self.progress.at, lang), title(self.progress.at, lang));
        let done = style(tr!(lang, "✓ Done.", "✓ Hecho.")).green().bold();
        tr!(lang, "{done} Next: {title} ({name})", "{done} Sigue: {title} ({name})")
    }

    /// Returns the keys of this step, and those that all steps have.
    pub(super) fn keys(&self, own: &str) -> String {
        keys(&tr!(
            self.progress.lang(),
            "{own} · < back · l list · q quit",
            "{own} · < volver · l lista · q salir"
        ))
    }
}

/// Highlights the keys in a text such as `h hint · q quit`.
pub(super) fn keys(text: &str) -> String {
    let keys = text.split(" · ").filter_map(|key| key.split_once(' '));
    keys.map(|(key, effect)| format!("[{}] {effect}", style(key).cyan().bold()))
        .collect::<Vec<_>>()
        .join("  ")
}

/// Answers a line that means nothing on this screen.
pub(super) fn explain_keys(lang: Lang) {
    let advice = tr!(
        lang,
        "Type one of the keys in brackets, and press Enter.",
        "Escribe una de las teclas entre corchetes y pulsa Enter."
    );
    outln!("{advice}");
}

/// Clears the screen, and prints a title with a note at the right.
pub(super) fn heading(title: &str, note: &str) {
    let can_clear = std::env::var("TERM").is_ok_and(|terminal| terminal != "dumb");
    out!("{}", if can_clear { "\x1b[H\x1b[2J" } else { "\n" });
    let room = WIDTH.saturating_sub(title.chars().count() + 1);
    outln!("{} {note:>room$}\n{}", style(title).bold(), style("─".repeat(WIDTH)).dim());
}

pub(super) fn title(part: Part, lang: Lang) -> String {
    match part {
        Part::Lab(number) => Page::read(number, lang).title.to_owned(),
        Part::Exercise(number) => Task::title(number, lang).to_owned(),
        Part::Worksheet => tr!(lang, "Your own service", "Tu propio servicio"),
    }
}

pub(super) fn workshop_title(lang: Lang) -> String {
    tr!(lang, "Last Ticket: the workshop", "Last Ticket: el taller")
}
