//! The terminal and the pages of the workshop give the same order, and the times of the plans add up.

use exercises::Lang;
use exercises::plan::Part::{self, Exercise, Lab, Worksheet};

/// The least time that a plan must give to an exercise, and to the worksheet.
const EXERCISE_MINUTES: usize = 7;
const WORKSHEET_MINUTES: usize = 10;

type Table = Vec<Vec<String>>;

/// Returns the tables of a page without their heads.
fn tables(page: &str) -> Vec<Table> {
    let text = std::fs::read_to_string(format!("{}/../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let lines: Vec<_> = text.lines().collect();
    let cells = |line: &&str| line.split('|').skip(1).map(|cell| cell.trim().to_lowercase()).collect();
    let tables = lines.split(|line| !line.starts_with('|')).filter(|table| !table.is_empty());
    tables.map(|table| table[2..].iter().map(cells).collect()).collect()
}

/// Returns the last three tables of the workshop's page: the labs, the plan for 90 minutes, and that for half
/// a day.
fn plans() -> [(Lang, [Table; 3]); 2] {
    [(Lang::En, "README.md"), (Lang::Es, "LEEME.md")]
        .map(|(lang, page)| (lang, tables(page).last_chunk().unwrap().clone()))
}

fn numbers(text: &str) -> Vec<usize> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

/// Reads the cells of a row, such as "Labs 1, 2 and 3: a title".
fn parts(row: &[String]) -> Vec<Part> {
    let parts_of = |cell: &String| {
        let numbers = numbers(cell.split(':').next().unwrap()).into_iter();
        match cell {
            _ if cell.starts_with("lab") => numbers.map(Lab).collect(),
            _ if cell.starts_with("exercise") || cell.starts_with("ejercicio") => {
                numbers.map(Exercise).collect()
            }
            _ if cell.contains("worksheet.md") => vec![Worksheet],
            _ => Vec::new(),
        }
    };
    row.iter().flat_map(parts_of).collect()
}

#[test]
fn each_kind_of_part_has_its_command() {
    let commands = [Lab(2), Exercise(3), Worksheet].map(|part| part.command("PROGRAM", Lang::En));
    assert_eq!(commands, ["PROGRAM lab 2", "PROGRAM exercise 3", "PROGRAM lab worksheet"]);
}

#[test]
fn each_part_ends_with_the_command_of_the_next_one_in_both_plans() {
    for (lang, [_, short, whole]) in plans() {
        let [short, whole] = [short, whole].map(|plan| parts(&plan.concat()));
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
fn the_lists_of_the_labs_and_of_the_exercises_agree_with_the_whole_plan() {
    for ((_, [labs, _, whole]), page) in plans().into_iter().zip(["README.md", "LEEME.md"]) {
        let whole = parts(&whole.concat());
        let row = |row: &Vec<String>| {
            [Lab(numbers(&row[0])[0])].into_iter().chain(numbers(&row[2]).into_iter().map(Exercise))
        };
        assert_eq!(labs.iter().flat_map(row).chain([Worksheet]).collect::<Vec<_>>(), whole);

        let exercises = tables(&format!("exercises/{page}")).remove(0);
        assert_eq!(exercises.len(), whole.iter().filter(|part| matches!(part, Exercise(_))).count());
        for row in exercises {
            let before = whole.iter().take_while(|part| **part != Exercise(numbers(&row[0])[0]));
            assert_eq!(before.filter(|part| matches!(part, Lab(_))).last(), Some(&Lab(numbers(&row[3])[0])));
        }
    }
}

#[test]
fn each_row_of_a_plan_has_time_for_its_parts() {
    for (_, [labs, short, whole]) in plans() {
        let needs = |part| match part {
            Lab(number) => numbers(&labs.iter().find(|row| numbers(&row[0])[0] == number).unwrap()[1])[0],
            Exercise(_) => EXERCISE_MINUTES,
            Worksheet => WORKSHEET_MINUTES,
        };
        let start = |row: &[String]| numbers(&row[0])[0] * 60 + numbers(&row[0])[1];
        for (plan, minutes) in [(short, 90), (whole, 240)] {
            assert_eq!(start(plan.last().unwrap()), minutes);
            for rows in plan.windows(2) {
                let needed: usize = parts(&rows[0]).into_iter().map(needs).sum();
                assert!(start(&rows[0]) + needed.max(1) <= start(&rows[1]), "{:?}", rows[0]);
            }
        }
    }
}
