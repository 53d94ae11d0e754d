//! Tab completion in a real bash, loaded as the manual says.

use testkit::Tool;
use ticketing_types::{ChargeStrategy, Strategy};

/// Loads a program's completions, and calls its function as bash does at Tab. The arguments are the
/// program's path and the words of the command line.
const PRESS_TAB: &str = r#"
    eval "$("$1" completions bash)"
    shift
    COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
    function=$(complete -p "$1" | sed 's/.*-F \([^ ]*\).*/\1/')
    "$function" "$1" "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
    echo "${COMPREPLY[*]}""#;

/// Asserts what bash offers at the end of each line. Both sides are separated by spaces.
fn assert_completions(cases: &[(&str, &str)]) {
    let Some(bash) = Tool::BASH.find() else { return };
    for (line, expected) in cases {
        let words: Vec<_> = line.split(' ').collect();
        let mut command = testkit::blocking_command(&bash);
        command.args(["-c", PRESS_TAB, "bash"]).arg(testkit::binary(words[0])).args(words);
        let output = command.output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), *expected, "{line}: {output:?}");
    }
}

#[test]
fn each_program_completes_its_subcommands_and_their_flags() {
    assert_completions(&[
        ("last-ticket work", "workshop"),
        ("last-ticket workshop --he", "--help"),
        ("last-ticket inventory --lis", "--listen"),
        ("lock-node --data", "--data-dir"),
        ("lock-node completions ba", "bash"),
        ("lockctl members add --peer", "--peer-addr"),
        ("loadtest sale --qui", "--quick --quiet"),
    ]);
}

#[test]
fn a_flag_with_a_fixed_set_of_values_completes_them() {
    let strategies = Strategy::ALL.iter().map(|strategy| strategy.name()).collect::<Vec<_>>().join(" ");
    let charges = ChargeStrategy::ALL.iter().map(|strategy| strategy.name()).collect::<Vec<_>>().join(" ");
    assert_completions(&[
        ("last-ticket --strategy ", &strategies),
        ("last-ticket checkout --strategy ", &strategies),
        ("last-ticket workshop --plan ", "whole short"),
        ("lock-node --log-format j", "json"),
        ("loadtest sale --strategy ", &strategies),
        ("loadtest sale --charge-strategy ", &charges),
        ("loadtest compare --strategies ", &format!("{strategies} all")),
        ("loadtest compare --experiments l", "last-tickets lost-reply leader-fails"),
        ("loadtest compare --payment-key ", "stable fresh"),
        ("loadtest throughput --measure ", "sales sold-out latency burst all"),
        ("loadtest run script.js --summary-time-unit ", "s ms us"),
    ]);
}
