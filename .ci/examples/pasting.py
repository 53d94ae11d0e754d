"""Finds commands that work in a bash script on Linux, but not when a reader pastes them into a terminal.

A Mac has zsh, bash 3.2 and the tools of BSD. The rules know the usual mistakes, and run nothing. So they also
serve the blocks that no check can run. test_examples.py has an example for each rule.
"""

import re
import subprocess
from collections.abc import Iterator

# Where a command begins, with the variables that are set for it and the folder of its program.
COMMAND = r"(?:^|[;&|({]|\b(?:do|then|else|if|while|until) ) *(?:\w+=\S* +)*(?:[\w./]*/)?"
LINES_FOLLOW = r"\n\s*\S"
SHOP = r"(?:last-ticket|cargo run(?: --release)?(?: --)?)"
COMPOSE = r"docker compose(?: -\S+ \S+)*"

# Each rule has the shell in which the command fails, the text that it reads (see `problems`), a pattern, and
# the advice.
RULES = [
    ("zsh", "bare", r"(?:^|[\s;])#", "zsh does not treat # as a comment; move the comment into the text"),
    (
        "zsh",
        "bare",
        r"\?|\[[^\s\[]|^(?! *(?:cat|cd|cp|ls|mv|rm|tar) ).*\*",
        "zsh takes ?, * and [ for a file pattern; add quotes",
    ),
    (
        "zsh",
        "bare",
        r"(?<!\[)\[ [^]\n]*==| =\w",
        "zsh takes a word that begins with = for a program; add quotes",
    ),
    (
        "zsh",
        "bare",
        r"\$\(jobs\b",
        "in zsh, $(jobs -p) gives no process ids; keep each $!, or name the job, as in %1",
    ),
    (
        "zsh",
        "bare",
        r"(?:^|[\s;(])(?:(?:status|path|argv|options|prompt|UID|GID|USERNAME)=|for (?:status|path) in)",
        "zsh uses this variable itself; choose another name",
    ),
    ("zsh", "bare", COMMAND + r"(?:shopt|read -\w*[ap]|export -f)\b", "only bash has this command"),
    (
        "zsh",
        "expanded",
        r"\$\w+(?::[aAcefFghlPqQrstuwW&]|\[)",
        "zsh takes :x or [ after a variable for an operator; write ${name}",
    ),
    ("zsh", "expanded", r"\$\{\w+\[[^@*]", "arrays begin at 1 in zsh, and at 0 in bash"),
    (
        "zsh",
        "expanded",
        r"\([^()]*\$RANDOM|\$RANDOM.* [|&](?:\s|$)",
        "in a subshell, zsh repeats the same $RANDOM; set a variable first",
    ),
    (
        "zsh",
        "whole",
        COMMAND + r"echo [^|;\n]*\\[\\0abcefntuvx]",
        "the echo of zsh replaces backslashes; use printf",
    ),
    (
        "any",
        "expanded",
        r"![^\s=(]",
        "! repeats an earlier command, also in double quotes; use single quotes",
    ),
    ("any", "whole", r"\t", "a pasted tab completes a word; use spaces"),
    ("any", "bare", r"^ *\$ ", "the prompt $ is not a command"),
    ("any", "bare", r"^(?:set -[a-z]*e|exit\b)", "this can close the reader's terminal"),
    (
        "any",
        "bare",
        COMMAND
        + rf"(?<!\| )(?:{COMPOSE} (?:run|exec)|(?:docker|kubectl) (?:run|exec)\b.* -t?it?|ssh|(?<!while )read"
        rf"|{SHOP} (?:workshop|lab)|(?:bash|zsh)$)(?![\w-])[^<\n]*" + LINES_FOLLOW,
        "this command reads the next pasted lines as its input; end the block after it, or add </dev/null",
    ),
    (
        "any",
        "bare",
        COMMAND + rf"(?:{SHOP}|{COMPOSE} up(?!.* (?:-d|--detach|--wait))[^&\n]*) *" + LINES_FOLLOW,
        "this command does not end, so the next pasted lines wait for it; end the block after it",
    ),
    ("bash", "bare", r"(?:source|\.) <\((?!.*zsh)", 'in bash 3.2, this loads nothing; write eval "$(...)"'),
    (
        "bash",
        "expanded",
        r"\b(?:mapfile|readarray|declare -A|wait -n)\b|&>>|\|&|\$\{\w+(?:,|\^|\[-)",
        "bash 3.2 does not have this",
    ),
    (
        "any",
        "bare",
        COMMAND
        + r"(?:(?:timeout|nproc|tac|shuf|python|pip) |nproc\b|sed -i |grep -\w*P|date -d|date \S*%\d?N|stat -c|head -n -)",
        "macOS does not have this program or flag",
    ),
]

HERE_DOCUMENT = re.compile(r"(<<-? *(['\"]?)(\w+)\2.*)\n((?s:.*?))^\3$", re.MULTILINE)


def problems(code: str, shells: list[str]) -> Iterator[str]:
    """Yields each reason why `code` cannot be pasted into one of these shells."""
    commands = HERE_DOCUMENT.sub(r"\1", code).replace("\\\n", " ")
    unquoted, expanded = hide_quoted(commands)
    # A here-document replaces variables, but not a `!`.
    expanded += "".join(found[4].replace("!", "_") for found in HERE_DOCUMENT.finditer(code) if not found[2])
    texts = {
        "whole": code,
        "expanded": expanded,
        "bare": re.sub(r"\$\{.*?\}|\$\(\(.*?\)\)|\$[?*#]", "_", unquoted),
    }
    for shell, text, pattern, advice in RULES:
        if shell in ("any", *shells) and re.search(pattern, texts[text], re.MULTILINE):
            yield advice


def unsplit_variables(code: str, earlier: str) -> Iterator[str]:
    """Finds a variable with several words that is used without quotes. An `earlier` block of the page may
    have set it.
    """
    unquoted, _ = hide_quoted(HERE_DOCUMENT.sub(r"\1", code))
    for name in sorted(set(re.findall(r"""(\w+)=(?:"[^"(\n]* |'[^'\n]* )""", earlier + code))):
        if re.search(rf"(?:^|\s)\$\{{?{name}\b", unquoted):
            yield f"zsh does not split ${name} into words; write the words, or use an array"


def syntax_errors(code: str, shells: list[str]) -> Iterator[str]:
    for shell in shells:
        parsed = subprocess.run([shell, "-f", "-n"], input=code, text=True, capture_output=True)
        if parsed.stderr:
            yield f"wrong syntax: {parsed.stderr.splitlines()[0]}"


def hide_quoted(code: str) -> tuple[str, str]:
    """Returns two copies in which quoted text is `_`. The second keeps the text in double quotes, which the
    shell expands.
    """
    unquoted = expanded = ""
    nesting = ["("]  # a command in `$(...)` has its own quotes
    while code:
        in_quotes = nesting[-1] == '"'
        found = re.match(r"(?s)\\.|\$\(|." if in_quotes else r"(?s)\\.|'[^']*'|\s#[^\n]*|.", code)
        assert found
        token = found[0]
        code = code[found.end() :]
        if token == '"' and in_quotes or token == ")" and not in_quotes and len(nesting) > 1:
            nesting.pop()
        elif token in ('"', "$(") or token == "(" and not in_quotes:
            nesting.append(token)
        elif len(token) > 1:
            token = token[:2] if token[0].isspace() else "_"  # of a comment, only the # stays
        unquoted += "_" if in_quotes and token != "$(" else token
        expanded += token
    return unquoted, expanded
