//! The screens before the path: the question for the programming language, and the note about a damaged progress file.

use clap::ValueEnum as _;
use exercises::{Lang, Language, tr};
use kit_output::outln;

use super::folder::{DAMAGED_FILE, Folder, PROGRESS_FILE};
use super::progress::Progress;
use super::screen::{Input, Move, Screen, heading, keys, workshop_title};
use crate::options;
use crate::terminal::paragraph;

const LANGUAGES: [(Language, &str); 3] =
    [(Language::Python, "Python"), (Language::JavaScript, "JavaScript"), (Language::Rust, "Rust")];

/// Returns the learner's programming language, and asks for it the first time. Returns `None` if the learner quits.
pub(super) async fn language(screen: &Screen, folder: &Folder, progress: &mut Progress) -> Option<Language> {
    if progress.language.is_none() {
        greet(folder, progress.lang());
    }
    while progress.language.is_none() {
        let prompt =
            tr!(progress.lang(), "Type A, B or C, and press Enter", "Escribe A, B o C y pulsa Enter");
        let answer = match screen.ask(&prompt).await {
            Input::Move(Move::Quit) => return None,
            Input::Move(_) | Input::Enter => continue,
            Input::Text(answer) => answer,
        };
        if let Ok(lang) = Lang::from_str(&answer, true) {
            progress.lang = Some(lang);
            greet(folder, lang);
        }
        progress.language = match options::chosen(&answer, &LANGUAGES.map(|(_, name)| name)) {
            Some(number) => Some(LANGUAGES[number - 1].0),
            None => Language::from_str(&answer, true).ok(),
        };
    }
    progress.language
}

fn greet(folder: &Folder, lang: Lang) {
    heading(&workshop_title(lang), "");
    let introduction = tr!(
        lang,
        "Two buyers click \"buy\" on the last ticket at the same moment. Who gets it, and who pays?\n\n\
         In a lab, you guess what a ticket shop will do, and then watch it. In an exercise, you fix the same error \
         in a short program, and a judge tests it each time you save.\n\n\
         You can quit at any time, and continue later. Your files will be in:",
        "Dos personas compran el último boleto al mismo tiempo. ¿Quién se lo lleva, y quién paga?\n\n\
         En un laboratorio adivinas qué hará una tienda de boletos, y luego lo ves. En un ejercicio corriges el mismo \
         error en un programa corto, y un juez lo prueba cada vez que guardas.\n\n\
         Puedes salir cuando quieras y continuar después. Tus archivos estarán en:"
    );
    let question =
        tr!(lang, "In which language do you want to write?", "¿En qué lenguaje quieres programar?");
    let names = LANGUAGES.map(|(language, name)| match language.runner() {
        runner if is_installed(runner) => name.to_owned(),
        runner => tr!(
            lang,
            "{name} (needs {runner}, which was not found)",
            "{name} (necesita {runner}, que no se encontró)"
        ),
    });
    outln!("{}\n  {}\n", paragraph(&introduction), folder.path.display());
    outln!("{question}\n\n{}", options::list(&names));
    outln!("{}", keys(&tr!(lang, "es en español · q quit", "en in English · q salir")));
}

pub(super) fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
}

/// Repairs the progress file, and says so.
pub(super) async fn repair(screen: &Screen, folder: &Folder, progress: &Progress) -> anyhow::Result<Move> {
    let lang = progress.lang();
    folder.repair(progress)?;
    heading(&workshop_title(lang), "");
    let note = tr!(
        lang,
        "{PROGRESS_FILE} was damaged, so some ticks may be missing. Your code is unchanged. When you open an exercise \
         that you have solved, it gets its tick back.\n\nThe old file is now {DAMAGED_FILE}.",
        "{PROGRESS_FILE} estaba dañado, así que pueden faltar algunas marcas. Tu código sigue igual. Cuando abras un \
         ejercicio que ya resolviste, recuperará su marca.\n\nEl archivo anterior es ahora {DAMAGED_FILE}."
    );
    outln!("{}\n", paragraph(&note));
    let prompt = keys(&tr!(lang, "Enter continue · q quit", "Enter continuar · q salir"));
    Ok(screen.ask_for_move(&prompt, Move::Path, lang).await)
}
