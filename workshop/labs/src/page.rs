//! Reads the pages of the labs. `en/lab-01.md` shows their form: a title, the question, the guesses, and the
//! sections "Run it", "Why", "By hand" and "Go further" in this order. The headings differ between the
//! languages.

use exercises::{Lang, plan};
use include_dir::{Dir, include_dir};

use crate::sql_shop;

/// The line of a page that loads the shell functions. `--commands` prints them instead, so that it needs no
/// repository.
const SOURCE: &str = "source workshop/labs/by-hand.sh";
const FUNCTIONS: &str = include_str!("../by-hand.sh");

static PAGES: [Dir<'_>; 2] = [include_dir!("$CARGO_MANIFEST_DIR/en"), include_dir!("$CARGO_MANIFEST_DIR/es")];

/// The parts of a page that the program prints.
pub(crate) struct Page {
    pub(crate) title: &'static str,
    pub(crate) question: String,
    /// The options without their letters. The page lists them as `- A. exactly 10`.
    pub(crate) guesses: Vec<&'static str>,
    pub(crate) why: String,
    pub(crate) commands: String,
    /// The first block of SQL; empty if the page has none.
    pub(crate) sql: &'static str,
}

impl Page {
    /// Reads the page of a lab of the plan.
    pub(crate) fn read(number: usize, lang: Lang) -> Self {
        let text = text_of(&file_of(number), lang);
        let mut sections = text.split("\n## ");
        let top = sections.next().unwrap_or_default();
        let mut sections = sections.map(|section| section.split_once('\n').unwrap_or_default().1);
        let why = sections.nth(1).unwrap_or_default();
        let by_hand = sections.next().unwrap_or_default();
        // Every second part is inside of a code block, and begins with the name of its language.
        let blocks = by_hand.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
        let sql = text.split("```").find_map(|block| block.strip_prefix("sql\n"));
        Self {
            sql: sql.unwrap_or_default(),
            title: top.lines().next().and_then(|line| line.strip_prefix("# ")).unwrap_or_default(),
            question: question_in(top),
            guesses: guesses_in(top),
            why: one_line(why),
            commands: blocks
                .map(|(_, code)| code)
                .collect::<String>()
                .trim_end()
                .replace(SOURCE, &functions()),
        }
    }

    /// Reads a second half that has its own question. It follows "By hand", and its first subsection is
    /// "Why".
    pub(crate) fn second_half(number: usize, lang: Lang) -> Self {
        let section = text_of(&file_of(number), lang).split("\n## ").nth(4).unwrap_or_default();
        let mut parts = section.split("\n### ");
        let top = parts.next().unwrap_or_default();
        let why = parts.next().and_then(|part| part.split_once('\n')).unwrap_or_default().1;
        Self {
            question: question_in(top),
            guesses: guesses_in(top),
            why: one_line(why),
            ..Self::read(number, lang)
        }
    }
}

fn question_in(text: &str) -> String {
    one_line(&text.lines().filter_map(|line| line.strip_prefix('>')).collect::<Vec<_>>().join(" "))
}

fn guesses_in(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| Some(line.strip_prefix("- ")?.split_once(". ")?.1)).collect()
}

/// Returns the worksheet as standalone text. `test` is the learner's command for testing the SQL shop.
pub(crate) fn worksheet(test: &str, lang: Lang) -> String {
    let race = if plan::is_in_compose() {
        format!("\n{} loadtest race http://host.docker.internal:", plan::program())
    } else {
        format!("\n{} race ", sql_shop::loadtest())
    };
    let text = text_of("worksheet.md", lang).replace("\nloadtest race ", &race);
    let text = text.replace(sql_shop::PLAIN_COMMAND, test);
    // Drop the code fences, whose annotations are only for the documentation checks.
    text.split_inclusive('\n').filter(|line| !line.starts_with("```")).collect()
}

fn file_of(number: usize) -> String {
    format!("lab-{number:02}.md")
}

fn text_of(file: &str, lang: Lang) -> &'static str {
    let text = PAGES[lang as usize].get_file(file).and_then(|file| file.contents_utf8());
    text.unwrap_or_else(|| panic!("the plan needs {file} in workshop/labs/en and in workshop/labs/es"))
}

/// Returns the shell functions without their comments, which an interactive zsh would read as commands.
fn functions() -> String {
    let lines = FUNCTIONS.lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(|line| [line.split_once(" # ").map_or(line, |(code, _)| code), "\n"]).collect()
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plan_has_each_lab_that_has_a_page() {
        for number in 1..100 {
            let has_page = PAGES.iter().any(|pages| pages.contains(file_of(number)));
            assert_eq!(plan::WHOLE.contains(&plan::Part::Lab(number)), has_page, "lab {number}");
        }
    }

    #[test]
    fn every_page_has_all_parts_in_both_languages() {
        for lang in [Lang::En, Lang::Es] {
            for number in plan::labs() {
                let page = Page::read(number, lang);
                let name = format!("lab {number}, {lang:?}");
                assert!(!page.title.is_empty(), "{name}: no title");
                assert!(!page.title.starts_with(char::is_numeric), "{name}: only the steps have numbers");
                assert!(page.question.ends_with('?'), "{name}: the question is {:?}", page.question);
                assert!((2..=6).contains(&page.guesses.len()), "{name}: the guesses are {:?}", page.guesses);
                assert!(page.question.len() <= 500, "{name}: too long for a poll");
                assert!(page.why.len() <= 800, "{name}: too long for a poll");
                let ends = page.why.split_whitespace().filter(|word| word.ends_with(['.', '?', '!']));
                assert!((1..=5).contains(&ends.count()), "{name}: one to five sentences: {}", page.why);
                assert!(page.commands.contains(&functions()), "{name}: no commands");
                assert!(!page.commands.contains("# "), "{name}: a comment");
            }
        }
    }

    #[test]
    fn both_languages_have_the_same_figures_and_commands() {
        for file in plan::labs().map(file_of).chain(["worksheet.md".to_owned()]) {
            let [english, spanish] = [Lang::En, Lang::Es].map(|lang| {
                text_of(&file, lang)
                    .split(|c: char| !c.is_ascii_digit())
                    .filter(|figure| !figure.is_empty())
                    .collect::<Vec<_>>()
            });
            assert_eq!(english, spanish, "{file}");
        }
        for number in plan::labs() {
            let [english, spanish] = [Lang::En, Lang::Es].map(|lang| Page::read(number, lang));
            assert_eq!(english.commands, spanish.commands);
            assert_eq!(english.sql, spanish.sql);
        }
    }
}
