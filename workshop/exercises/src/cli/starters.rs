//! Writes the *starters* (the buggy programs that a learner fixes) into the current folder, each with its
//! task as the first comment.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use clap::ValueEnum as _;

use super::language::{HELPER_NAME, Language};
use super::print_stdout;
use crate::catalogue::{EXERCISES, Exercise, HELPER};
use crate::lang::{Lang, tr, translate};
use crate::layout::TEXT_WIDTH;
use crate::plan::{self, exercise_command};
use crate::usage;

/// Runs `exercise init`: writes the starters, and says how to judge the first one.
pub(super) fn init(language: Language, lang: Lang) -> Result<(), String> {
    write(language, lang, print_stdout)?;
    let first_check = language.check_command(&EXERCISES[0], lang);
    print_stdout(&tr!(
        lang,
        "\nEach program begins with its task. See the first one fail:\n  {first_check}",
        "\nCada programa empieza con su tarea. Mira cómo falla el primero:\n  {first_check}"
    ));
    Ok(())
}

/// Writes the missing files, and calls `report` with a line about each file.
pub(super) fn write(language: Language, lang: Lang, report: fn(&str)) -> Result<(), String> {
    if language == Language::Rust && has_foreign_manifest() {
        return Err(tr!(
            lang,
            "this folder has the Cargo.toml of another project. Use an empty folder.",
            "esta carpeta tiene el Cargo.toml de otro proyecto. Usa una carpeta vacía."
        ));
    }

    for (name, text) in files(language, lang) {
        let line = match create_file(&name, &text) {
            Ok(()) => tr!(lang, "wrote {name}", "escrito: {name}"),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                tr!(lang, "kept  {name} (it exists)", "sin cambios: {name} (ya existe)")
            }
            Err(error) => {
                return Err(tr!(
                    lang,
                    "cannot write {name}: {error}",
                    "no se puede escribir {name}: {error}"
                ));
            }
        };
        report(&line);
    }
    Ok(())
}

/// Whether the current folder has a `Cargo.toml` of another project. Ours names the first exercise.
fn has_foreign_manifest() -> bool {
    fs::read_to_string("Cargo.toml").is_ok_and(|manifest| !manifest.contains(EXERCISES[0].file))
}

/// Formats an exercise's task, the calls that it needs, and the commands for a check and a hint.
pub(super) fn task(exercise: &Exercise, language: Language, lang: Lang, width: usize) -> String {
    let number = exercise.number;
    let title = exercise.title[lang as usize];
    let further_cases = if exercise.goal.is_payment() {
        tr!(
            lang,
            "The judge also tries two different purchases of Ana.",
            "El juez también prueba dos compras distintas de Ana."
        )
    } else {
        tr!(
            lang,
            "The judge also tries other numbers of seats: the stock must stay right.",
            "El juez también prueba otras cantidades de asientos: el inventario debe seguir siendo correcto."
        )
    };

    let task = textwrap::fill(&format!("{} {further_cases}", exercise.task[lang as usize]), width);
    let calls = usage::list(exercise.calls, language, lang, width);
    let check = language.check_command(exercise, lang);
    let command = exercise_command(lang, number);
    tr!(
        lang,
        "Exercise: {title}\n\n{task}\n\n{calls}\n\nCheck: {check}\nHint:  {command} --hint",
        "Ejercicio: {title}\n\n{task}\n\n{calls}\n\nPrueba: {check}\nPista:  {command} --hint"
    )
}

/// Says how to get the starter if it is not here. After a lab, the learner may not have it yet.
pub(super) fn offer_init(exercise: &Exercise, language: Language, lang: Lang) {
    let file = language.file(exercise.file);
    if Path::new(&file).exists() {
        return;
    }

    let name = language.to_possible_value().expect("no language is hidden");
    let init = exercise_command(lang, format!("init --language {}", name.get_name()));
    if plan::is_in_compose() {
        return print_stdout(&tr!(
            lang,
            "\nTo create {file}, run:\n  {init}",
            "\nPara crear {file}, ejecuta:\n  {init}"
        ));
    }
    print_stdout(&tr!(
        lang,
        "\n{file} is not in this folder. Go to the folder of your exercises,\n\
         or create it. The languages are python, javascript and rust.\n  mkdir my-exercises && cd \
         my-exercises\n  {init}",
        "\n{file} no está en esta carpeta. Ve a la carpeta de tus ejercicios,\n\
         o créala. Los lenguajes son python, javascript y rust.\n  mkdir mis-ejercicios && cd \
         mis-ejercicios\n  {init}"
    ));
}

/// Returns the name and the content of each file that `init` writes.
fn files(language: Language, lang: Lang) -> Vec<(String, String)> {
    let comment_prefix = if language == Language::Python { "# " } else { "// " };
    let mut files = vec![(language.file(HELPER_NAME), translate(HELPER[language as usize], lang))];
    for exercise in &EXERCISES {
        let task = textwrap::indent(&task(exercise, language, lang, TEXT_WIDTH), comment_prefix);
        let starter = exercise.starter[language as usize];
        let code = translate(starter, lang);
        files.push((language.file(exercise.file), format!("{task}\n\n{code}")));
    }
    if language == Language::Rust {
        files.push(("Cargo.toml".into(), cargo_manifest()));
    }
    files
}

/// Returns a `Cargo.toml` with one binary for each exercise.
fn cargo_manifest() -> String {
    // With its own `[workspace]`, the folder can be inside another project.
    let package = "[package]\nname = \"exercises\"\nversion = \"0.1.0\"\nedition = \"2024\"\n\
                   rust-version = \"1.100\"\n\n[workspace]\n";
    let mut manifest = package.to_owned();
    for Exercise { file, .. } in &EXERCISES {
        manifest += &format!("\n[[bin]]\nname = \"{file}\"\npath = \"{file}.rs\"\n");
    }
    manifest
}

/// Writes a file that does not exist yet. After an error, such as a full disk, no part of it remains.
pub fn create_file(name: &str, text: &str) -> io::Result<()> {
    let mut file = File::create_new(name)?;
    let result = file.write_all(text.as_bytes());
    if result.is_err() {
        // Otherwise the next run would keep the partial file, mistaking it for the learner's work.
        _ = fs::remove_file(name);
    }
    result
}
