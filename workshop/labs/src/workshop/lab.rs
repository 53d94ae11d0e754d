//! The screen of a lab: the question, the learner's guess, the experiment and its explanation.

use std::ops::ControlFlow::{self, Break, Continue};

use exercises::{layout, tr};
use kit_output::outln;

use super::screen::{Input, Move, Step};
use super::view::View;
use crate::guess::{self, Effect};
use crate::isolation::DatabaseArgs;
use crate::lab;
use crate::page::Page;
use crate::pager::Stopped;
use crate::terminal::paragraph;
use crate::{LabArgs, StartShop, keyboard, options, words};

/// Runs a lab. It is marked as done if the experiment shows its effect, whatever the learner has guessed.
pub(super) async fn show(
    mut step: Step<'_>,
    number: usize,
    database: &DatabaseArgs,
    start_shop: StartShop,
) -> anyhow::Result<Move> {
    let lang = step.progress.lang();
    let screen = step.screen;
    let guess = match ask_for_guess(&step, number).await {
        Continue(guess) => Some(guess),
        Break(next) => return Ok(next),
    };

    outln!();
    let args = LabArgs::for_workshop(lang, database.clone());
    let effect = lab::run(number, guess, &args, None, start_shop, &screen.stop).await;

    let retry_keys = tr!(lang, "Enter try again · s skip", "Enter repetir · s saltar");
    let (keys, on_enter) = match effect {
        Ok(Effect::Seen) => {
            step.mark_done()?;
            outln!("{}", step.done_message());
            (tr!(lang, "Enter continue", "Enter continuar"), Move::Forward)
        }
        Ok(Effect::NotSeen) => {
            let note = tr!(
                lang,
                "This run earns no tick, because it missed its effect. Your guess is not the cause.",
                "Esta ejecución no da la marca, porque no mostró su efecto. La causa no es tu respuesta."
            );
            outln!("{}", paragraph(&note));
            (retry_keys, Move::To(step.part))
        }
        Err(error) if error.is::<Stopped>() => return Ok(Move::Quit),
        Err(error) => {
            outln!("{}\n", paragraph(&format!("{} {error:#}", words::CANNOT_RUN[lang as usize])));
            (retry_keys, Move::To(step.part))
        }
    };

    keyboard::discard_pending_enters().await;
    Ok(screen.ask_below(&step.keys(&keys), on_enter, lang).await)
}

/// Shows the question until the learner chooses an option (`Continue`) or leaves the screen (`Break`).
async fn ask_for_guess(step: &Step<'_>, number: usize) -> ControlFlow<Move, usize> {
    let lang = step.progress.lang();
    let page = Page::read(number, lang);
    let view = || View {
        body: layout::fit(guess::question(&page).trim_end()),
        footer: step.keys(&tr!(lang, "s skip", "s saltar")),
        prompt: guess::prompt(&page, lang),
        ..step.view()
    };

    let advice = || {
        tr!(
            lang,
            "Type the letter of an answer, and press Enter.",
            "Escribe la letra de una respuesta y pulsa Enter."
        )
    };
    let parse = |input| match input {
        Input::Move(next) => Ok(Break(next)),
        Input::Text(answer) => options::parse_choice(&answer, &page.guesses).map(Continue).ok_or_else(advice),
        Input::Enter => Err(advice()),
    };
    step.screen.ask(lang, view, parse).await
}
