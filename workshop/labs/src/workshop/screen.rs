//! What the workshop's screens share: key bindings, input handling, and the current step.

use console::style;
use exercises::plan::Part;
use exercises::{Lang, Task, tr};
use kit_output::{out, outln};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::folder::Folder;
use super::progress::Progress;
use super::view::{View, heading, keys, prompt};
use crate::keyboard;
use crate::page::Page;
use crate::terminal::paragraph;

const NEXT_PAGE_KEYS: [&str; 4] = ["m", "more", "más", "mas"];

/// Where the learner wants to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    /// To the next step that is not done.
    Forward,
    Back,
    To(Part),
    StepList,
    Quit,
}

/// A line that the learner has typed.
pub(super) enum Input {
    Move(Move),
    Enter,
    /// Any other text, which the current screen interprets.
    Text(String),
}

impl Input {
    /// Interprets the input on a screen that has only the common keys.
    pub(super) fn into_move(self, on_enter: Move, lang: Lang) -> Result<Move, String> {
        match self {
            Self::Move(next) => Ok(next),
            Self::Enter => Ok(on_enter),
            Self::Text(_) => Err(explain_keys(lang)),
        }
    }

    /// Accepts both English and Spanish keys. The letters A to F are reserved for a lab's quiz options.
    fn parse(line: String) -> Self {
        match line.as_str() {
            "" => Self::Enter,
            "s" | "skip" | "n" | "next" | "saltar" | "siguiente" => Self::Move(Move::Forward),
            "<" | "back" | "volver" | "atrás" | "atras" => Self::Move(Move::Back),
            "l" | "list" | "lista" => Self::Move(Move::StepList),
            word if keyboard::means_quit(word) => Self::Move(Move::Quit),
            _ => Self::Text(line),
        }
    }
}

/// The learner's terminal.
pub(super) struct Screen {
    /// Cancelled by Ctrl-C.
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

    /// Shows a view until `parse` accepts a line. Its errors are shown above the prompt.
    pub(super) async fn ask<T>(
        &self,
        lang: Lang,
        view: impl Fn() -> View,
        parse: impl Fn(Input) -> Result<T, String>,
    ) -> T {
        let mut page_turns = 0;
        let mut advice = None;
        loop {
            // Subscribe before drawing, so that no resize is missed.
            let resized = resized();
            let mut view = view();
            if let Some(advice) = advice.take() {
                view.prompt = format!("{}\n{}", style(advice).yellow(), view.prompt);
            }
            view.draw(page_turns, lang);

            let input = tokio::select! {
                input = self.input() => input,
                () = resized => continue,
            };
            match input {
                Input::Text(text) if NEXT_PAGE_KEYS.contains(&text.as_str()) => page_turns += 1,
                input => match parse(input) {
                    Ok(answer) => return answer,
                    Err(text) => advice = Some(text),
                },
            }
        }
    }

    /// Prompts without redrawing, until the learner leaves the screen.
    pub(super) async fn ask_below(&self, keys: &str, on_enter: Move, lang: Lang) -> Move {
        loop {
            out!("{}", prompt(keys));
            match self.input().await.into_move(on_enter, lang) {
                Ok(next) => return next,
                Err(advice) => outln!("{advice}"),
            }
        }
    }
}

/// Returns a future that ends if the size of the terminal changes after this call.
pub(super) fn resized() -> impl Future<Output = ()> {
    let changes = signal(SignalKind::window_change());
    async {
        match changes {
            Ok(mut changes) => changes.recv().await.unwrap_or_default(),
            Err(_) => std::future::pending().await,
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
    /// Returns a view that has only the heading of this step.
    pub(super) fn view(&self) -> View {
        let lang = self.progress.lang();
        let step_count = self.progress.parts().len();
        let step = self.progress.step_number(self.part);
        let kind = kind_label(self.part, lang);
        let position = if self.progress.parts().contains(&self.part) {
            tr!(lang, "step {step} of {step_count}", "paso {step} de {step_count}")
        } else {
            tr!(lang, "not in your plan", "fuera de tu plan")
        };
        let notes = [format!("{kind} · {position}"), position];
        View { heading: heading(&title(self.part, lang), &notes), ..View::default() }
    }

    /// Saves that this step is done, and that the learner continues after it.
    pub(super) fn mark_done(&mut self) -> anyhow::Result<()> {
        if !self.progress.done.contains(&self.part) {
            self.progress.done.push(self.part);
        }
        self.progress.position = self.progress.next_unfinished(self.part);
        self.folder.save(self.progress)
    }

    /// Saves that this step is not done, and that the learner continues with it.
    pub(super) fn mark_not_done(&mut self) -> anyhow::Result<()> {
        self.progress.done.retain(|part| *part != self.part);
        self.progress.position = self.part;
        self.folder.save(self.progress)
    }

    /// Returns the line that confirms a finished step and names the next one.
    pub(super) fn done_message(&self) -> String {
        let lang = self.progress.lang();
        let step = self.progress.step_number(self.progress.position);
        let title = title(self.progress.position, lang);
        let done = style(tr!(lang, "✓ Done.", "✓ Hecho.")).green().bold();
        paragraph(&tr!(lang, "{done} Next is step {step}: {title}", "{done} Sigue el paso {step}: {title}"))
    }

    /// Returns the keys of this step, and those that all steps have.
    pub(super) fn keys(&self, step_keys: &str) -> String {
        keys(&tr!(
            self.progress.lang(),
            "{step_keys} · < back · l list · q quit",
            "{step_keys} · < volver · l lista · q salir"
        ))
    }
}

/// Returns the message for unrecognized input.
pub(super) fn explain_keys(lang: Lang) -> String {
    tr!(
        lang,
        "Type one of the keys in brackets, and press Enter.",
        "Escribe una de las teclas entre corchetes y pulsa Enter."
    )
}

pub(super) fn title(part: Part, lang: Lang) -> String {
    match part {
        Part::Lab(number) => Page::read(number, lang).title.to_owned(),
        Part::Exercise(number) => Task::title(number, lang).to_owned(),
        Part::Worksheet => {
            tr!(lang, "A shop with SQL, and your service", "Una tienda con SQL, y tu servicio")
        }
    }
}

pub(super) fn kind_label(part: Part, lang: Lang) -> String {
    match part {
        Part::Lab(_) => tr!(lang, "lab", "laboratorio"),
        Part::Exercise(_) => tr!(lang, "exercise", "ejercicio"),
        Part::Worksheet => tr!(lang, "worksheet", "hoja de trabajo"),
    }
}

pub(super) fn workshop_title(lang: Lang) -> String {
    tr!(lang, "Last Ticket: the workshop", "Last Ticket: el taller")
}
