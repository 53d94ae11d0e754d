//! The terminal and the pages of the workshop give the same order, and the times of the plans add up.

use exercises::plan::Part::{self, Exercise, Lab, Worksheet};
use exercises::plan::{SHORT, WHOLE};
use exercises::{Lang, Task};

/// For each language: the name of its folders and notes, and that of its main pages.
const LANGS: [(Lang, &str, &str); 2] = [(Lang::En, "en", "README.md"), (Lang::Es, "es", "LEEME.md")];

/// The minimum minutes that a plan must allow for each lab, starting at lab 1, and for its other parts.
const LAB_MINUTES: &[usize] = &[4, 3, 9, 14, 10, 5, 8, 6, 10, 10, 12, 3, 8];
const EXERCISE_MINUTES: usize = 7;
const WORKSHEET_MINUTES: usize = 15;
const START_MINUTES: usize = 10;
const QUESTIONS_MINUTES: usize = 15;

type Table = Vec<Vec<String>>;

fn read(page: &str) -> String {
    std::fs::read_to_string(format!("{}/../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns a page's tables without their header rows.
fn tables(page: &str) -> Vec<Table> {
    let text = read(page);
    let lines: Vec<_> = text.lines().collect();
    let cells = |line: &&str| line.split('|').skip(1).map(|cell| cell.trim().to_owned()).collect();
    let tables = lines.split(|line| !line.starts_with('|')).filter(|table| !table.is_empty());
    tables.map(|table| table[2..].iter().map(cells).collect()).collect()
}

/// Returns each plan with its table and its minutes. A row has the time, the step and the title.
fn plans(page: &str) -> [(&'static [Part], Table, usize); 2] {
    let [short, whole] = tables(page).last_chunk().unwrap().clone();
    [(SHORT, short, 90), (WHOLE, whole, 240)]
}

/// Returns the title that the workshop's list has for a part.
fn title(part: Part, lang: Lang) -> String {
    let (_, folder, _) = LANGS[lang as usize];
    let heading = |file: &str| read(&format!("labs/{folder}/{file}")).lines().next().unwrap()[2..].to_owned();
    match part {
        Lab(number) => heading(&format!("lab-{number:02}.md")),
        Exercise(number) => Task::title(number, lang).to_owned(),
        Worksheet => heading("worksheet.md").split_once(": ").unwrap().1.to_owned(),
    }
}

fn numbers(text: &str) -> Vec<usize> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

#[test]
fn each_kind_of_part_has_its_command() {
    let commands = [Lab(2), Exercise(3), Worksheet].map(|part| part.command("PROGRAM", Lang::En));
    assert_eq!(commands, ["PROGRAM lab 2", "PROGRAM exercise 3", "PROGRAM lab worksheet"]);
}

#[test]
fn each_part_ends_with_the_command_of_the_next_one_in_both_plans() {
    for (lang, ..) in LANGS {
        let [short, whole] = [SHORT, WHOLE].map(<[Part]>::to_vec);
        assert_eq!([short.last(), whole.last()], [Some(&Worksheet); 2]);
        assert!(short.iter().all(|part| whole.contains(part)));
        for part in &whole {
            let after = |plan: &&Vec<Part>| plan.iter().skip_while(|it| *it != part).nth(1).copied();
            let mut planned: Vec<_> = [&whole, &short].iter().filter_map(after).collect();
            planned.dedup();
            let said = part.what_follows("PROGRAM", lang);
            let commands: Vec<_> =
                said.lines().filter_map(|line| Some(&line[line.find("PROGRAM")?..])).collect();
            let expected: Vec<_> = planned.iter().map(|next| next.command("PROGRAM", lang)).collect();
            assert_eq!(commands, expected, "after {part:?}");
            let labels = [["Next:", "In the plan for 90 minutes:"], ["Sigue:", "En el plan de 90 minutos:"]];
            let mut lines = said.lines().zip(&labels[lang as usize][..planned.len()]);
            assert!(lines.all(|(line, label)| line.starts_with(label)), "{said}");
            assert!(commands.iter().all(|command| command.ends_with(" --lang es") == (lang == Lang::Es)));
            assert_eq!(said.ends_with("docs/your-service.md."), planned.contains(&Worksheet), "{said}");
        }
    }
}

#[test]
fn the_plans_have_the_steps_and_titles_of_the_list() {
    for (lang, _, page) in LANGS {
        for (plan, mut table, _) in plans(page) {
            table.retain(|row| !row[1].is_empty());
            assert_eq!(table.len(), plan.len());
            for (index, (row, part)) in table.iter().zip(plan).enumerate() {
                assert_eq!(numbers(&row[1]), [index + 1]);
                assert!(row[2].contains(&title(*part, lang)), "{part:?}: {row:?}");
                assert_eq!(row[2].contains("/lab-"), matches!(part, Lab(_)), "{row:?}");
            }
        }
    }
}

#[test]
fn the_teachers_notes_have_the_title_the_steps_and_the_command_of_each_part() {
    for (lang, name, _) in LANGS {
        let notes = read(&format!("teacher/{name}.md"));
        let sections: Vec<_> = notes.split("\n### ").skip(1).collect();
        assert_eq!(sections.len(), WHOLE.len());
        for (section, part) in sections.iter().zip(WHOLE) {
            let lines: Vec<_> = section.lines().collect();
            assert!(lines[0].starts_with(&title(*part, lang)), "{section}");
            let steps = [SHORT, WHOLE].map(|plan| Some(plan.iter().position(|it| it == part)? + 1));
            let steps: Vec<_> = steps.into_iter().flatten().collect();
            assert_eq!(numbers(lines[1].split('`').next().unwrap()), steps, "{section}");
            let command = format!("`{}`", part.command("last-ticket", lang));
            assert_eq!(lines[1].contains(&command), matches!(part, Lab(_)), "{section}");
        }
    }
}

#[test]
fn the_list_of_the_exercises_agrees_with_the_whole_plan() {
    for (.., page) in LANGS {
        let exercises = tables(&format!("exercises/{page}")).remove(0);
        assert_eq!(exercises.len(), WHOLE.iter().filter(|part| matches!(part, Exercise(_))).count());
        for row in exercises {
            let before = WHOLE.iter().take_while(|part| **part != Exercise(numbers(&row[0])[0]));
            assert_eq!(before.filter(|part| matches!(part, Lab(_))).last(), Some(&Lab(numbers(&row[3])[0])));
        }
    }
}

#[test]
fn each_plan_has_time_for_its_start_for_each_step_and_for_questions() {
    let start = |row: &[String]| numbers(&row[0])[0] * 60 + numbers(&row[0])[1];
    for (plan, table, minutes) in LANGS.into_iter().flat_map(|(.., page)| plans(page)) {
        assert_eq!(start(table.last().unwrap()), minutes);
        let mut for_questions = 0;
        for rows in table.windows(2) {
            let row = &rows[0];
            let given = start(&rows[1]) - start(row);
            let needed = match numbers(&row[1]).first().map(|step| plan[step - 1]) {
                Some(Lab(number)) => LAB_MINUTES[number - 1],
                Some(Exercise(_)) => EXERCISE_MINUTES,
                Some(Worksheet) => WORKSHEET_MINUTES,
                None if start(row) == 0 => START_MINUTES,
                None => 1,
            };
            assert!(given >= needed, "{row:?}");
            if ["Questions", "Preguntas"].contains(&row[2].as_str()) {
                for_questions += given;
            }
        }
        assert!(for_questions >= QUESTIONS_MINUTES, "{table:?}");
    }
}
