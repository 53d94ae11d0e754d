//! The screens before the step list: the choice of programming language, and the warnings about an old
//! runtime or a damaged progress file.

use std::time::Duration;

use clap::ValueEnum as _;
use exercises::{Lang, Language, OldRuntime, layout, plan, tr};

use super::folder::{DAMAGED_FILE, Folder, PROGRESS_FILE};
use super::progress::{Plan, Progress};
use super::screen::{Input, Move, Screen, explain_keys, workshop_title};
use super::view::{View, heading, keys};
use crate::options;
use crate::terminal::paragraph;

/// The programming languages and their names. Rust is last, so that it can be sliced off in a container.
const LANGUAGES: [(Language, &str); 3] =
    [(Language::Python, "Python"), (Language::JavaScript, "JavaScript"), (Language::Rust, "Rust")];

/// What the learner chooses on the first screen.
enum Choice {
    ProgrammingLanguage(Language),
    DisplayLanguage(Lang),
    Quit,
}

/// What a learner does about a runtime that is too old.
enum Decision {
    Continue,
    OtherLanguage,
    Quit,
}

/// Returns the learner's programming language, after a note if its runtime is too old. Returns `None` if the
/// learner quits.
pub(super) async fn select_language(
    screen: &Screen,
    folder: &Folder,
    progress: &mut Progress,
    timeout: Duration,
) -> Option<Language> {
    loop {
        let language = ask_for_language(screen, folder, progress).await?;
        let old_runtime = screen.stop.run_until_cancelled(OldRuntime::find(language, timeout)).await?;
        let Some(old_runtime) = old_runtime else { return Some(language) };
        match warn_about_runtime(screen, &old_runtime, progress.lang()).await {
            Decision::Continue => return Some(language),
            Decision::OtherLanguage => progress.language = None,
            Decision::Quit => return None,
        }
    }
}

async fn warn_about_runtime(screen: &Screen, old_runtime: &OldRuntime, lang: Lang) -> Decision {
    let view = || View {
        heading: heading(&workshop_title(lang), &[]),
        body: paragraph(&old_runtime.in_workshop(lang)),
        footer: tr!(lang, "The labs work in any case.", "Los laboratorios funcionan de todos modos."),
        prompt: keys(&tr!(
            lang,
            "Enter continue · o other language · q quit",
            "Enter continuar · o otro lenguaje · q salir"
        )),
        ..View::default()
    };
    let parse = |input| match input {
        Input::Move(Move::Quit) => Ok(Decision::Quit),
        Input::Move(_) | Input::Enter => Ok(Decision::Continue),
        Input::Text(key) if key == "o" => Ok(Decision::OtherLanguage),
        Input::Text(_) => Err(explain_keys(lang)),
    };
    screen.ask(lang, view, parse).await
}

/// Asks for the programming language, unless the learner has chosen one.
async fn ask_for_language(screen: &Screen, folder: &Folder, progress: &mut Progress) -> Option<Language> {
    // The container has no Rust, and the learner cannot install it there.
    let offered = if plan::is_in_compose() { &LANGUAGES[..2] } else { &LANGUAGES[..] };
    while !offered.iter().any(|(language, _)| progress.language == Some(*language)) {
        let lang = progress.lang();
        let parse = |input| match input {
            Input::Move(Move::Quit) => Ok(Choice::Quit),
            Input::Text(text) => parse_choice(&text, offered).ok_or_else(|| not_offered(lang)),
            Input::Move(_) | Input::Enter => Err(not_offered(lang)),
        };
        match screen.ask(lang, || greeting(folder, offered, progress.plan, lang), parse).await {
            Choice::ProgrammingLanguage(language) => progress.language = Some(language),
            Choice::DisplayLanguage(lang) => progress.lang = Some(lang),
            Choice::Quit => return None,
        }
    }
    progress.language
}

/// Parses a display language such as `es`, or one of the `offered` programming languages.
fn parse_choice(text: &str, offered: &[(Language, &str)]) -> Option<Choice> {
    let ignore_case = true;
    if let Ok(lang) = Lang::from_str(text, ignore_case) {
        return Some(Choice::DisplayLanguage(lang));
    }

    let names: Vec<_> = offered.iter().map(|(_, name)| *name).collect();
    let language = match options::parse_choice(text, &names) {
        Some(number) => offered[number - 1].0,
        None => Language::from_str(text, ignore_case).ok()?,
    };
    offered
        .iter()
        .any(|(candidate, _)| *candidate == language)
        .then_some(Choice::ProgrammingLanguage(language))
}

fn not_offered(lang: Lang) -> String {
    tr!(lang, "That is not in the list.", "Eso no está en la lista.")
}

/// Builds the first screen: an introduction, and the programming languages to choose from.
fn greeting(folder: &Folder, offered: &[(Language, &str)], plan: Plan, lang: Lang) -> View {
    let opening = tr!(
        lang,
        "Two buyers click \"buy\" on the last ticket at the same moment. Who gets it, and who pays?",
        "Dos personas compran el último boleto al mismo tiempo. ¿Quién se lo lleva, y quién paga?"
    );
    let gap = if layout::is_low() { "\n" } else { "\n\n" };
    let folder = folder.path.display();
    let length = match plan {
        Plan::Whole => tr!(
            lang,
            "You need four hours, or 90 minutes with --plan short.",
            "Necesitas cuatro horas, o 90 minutos con --plan short."
        ),
        Plan::Short => tr!(lang, "You need 90 minutes.", "Necesitas 90 minutos."),
    };
    let introduction = tr!(
        lang,
        "In a lab, you guess what a ticket shop will do, and then watch it. In an exercise, you fix the same \
         error in a short program, and a judge tests it each time you save.{gap}{length} You can quit at \
         any time, and continue later. Your files will be in:",
        "En un laboratorio adivinas qué hará una tienda de boletos, y luego lo ves. En un ejercicio corriges \
         el mismo error en un programa corto, y un juez lo prueba cada vez que guardas.{gap}{length} \
         Puedes salir cuando quieras y continuar después. Tus archivos estarán en:"
    );

    let question =
        tr!(lang, "In which language do you want to write?", "¿En qué lenguaje quieres programar?");
    let names = offered.iter().map(|&(language, name)| match language.runner() {
        runner if is_installed(runner) => name.to_owned(),
        runner => tr!(
            lang,
            "{name} (needs {runner}, which was not found)",
            "{name} (necesita {runner}, que no se encontró)"
        ),
    });
    let list = options::list(&names.collect::<Vec<_>>());

    let keys = keys(&tr!(lang, "es en español · q quit", "en in English · q salir"));
    let (first, last) = if offered.len() == 2 { ("A", "B") } else { ("A, B", "C") };
    let introduction = if layout::is_low() { introduction } else { format!("{opening}{gap}{introduction}") };
    View {
        heading: heading(&workshop_title(lang), &[]),
        body: format!("{}\n  {folder}", paragraph(&introduction)),
        footer: [&question, list.trim_end(), &keys].join(gap),
        prompt: tr!(
            lang,
            "Type {first} or {last}, and press Enter",
            "Escribe {first} o {last} y pulsa Enter"
        ),
        ..View::default()
    }
}

/// Whether the `PATH` has a file with this name.
pub(super) fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
}

/// Repairs the progress file, and says so.
pub(super) async fn repair(screen: &Screen, folder: &Folder, progress: &Progress) -> anyhow::Result<Move> {
    let lang = progress.lang();
    folder.repair(progress)?;
    let note = tr!(
        lang,
        "{PROGRESS_FILE} was damaged, so some ticks may be missing. Your code is unchanged. When you open an \
         exercise that you have solved, it gets its tick back.\n\n\
         The old file is now {DAMAGED_FILE}.",
        "{PROGRESS_FILE} estaba dañado, así que pueden faltar algunas marcas. Tu código sigue igual. Cuando \
         abras un ejercicio que ya resolviste, recuperará su marca.\n\n\
         El archivo anterior es ahora {DAMAGED_FILE}."
    );
    let view = || View {
        heading: heading(&workshop_title(lang), &[]),
        body: paragraph(&note),
        prompt: keys(&tr!(lang, "Enter continue · q quit", "Enter continuar · q salir")),
        ..View::default()
    };
    Ok(screen.ask(lang, view, |input| input.into_move(Move::StepList, lang)).await)
}
