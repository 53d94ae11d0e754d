"""Reads the commands of a Markdown page: its shell blocks with their marks, and the commands inside its
sentences.
"""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

FENCED_OR_INLINE = re.compile(
    r"^ *(?P<fence>```+|~~~+) *(?P<language>\S*)(?P<marks>.*)\n(?P<code>(?s:.*?))(?:^ *(?P=fence) *$|\Z)|`(?P<inline>[^`]+)`",
    re.MULTILINE,
)
# Code in a sentence counts as a command if it begins with one of these programs, or with a flag.
INLINE_COMMAND = re.compile(
    r"(\w+=\S* )*(\S*/)?(cargo|curl|docker|echo|eval|export|git|helm|k6|kill|kubectl|last-ticket|loadtest|lock-node|lockctl"
    r"|node|npm|openssl|pip3?|psql|python3?|sed|source|sqlite3|--?[a-zA-Z][\w-]*)\s"
)
ASKS_FOR_BASH = re.compile(r"\b(type|escribe)\s+`bash`", re.IGNORECASE)

# The programs print these pages. So the marks of their one block are here.
FIRST_MARKS = {
    "workshop/labs/*/lab-*.md": "by=services/last-ticket/tests/it/labs/by_hand.rs",
    "workshop/exercises/calls/*.md": "by=.ci/check-readme file=buy.sh",
}


@dataclass
class Example:
    place: str
    code: str
    shells: list[str]  # those that a reader may paste it into
    marks: list[str]
    is_inline: bool = False

    def values(self, name: str) -> list[str]:
        return [mark.partition("=")[2] for mark in self.marks if mark.startswith(f"{name}=")]

    def mark(self, name: str, default: str = "") -> str:
        return [default, *self.values(name)][-1]

    @property
    def shops(self) -> list[str]:
        return self.mark("shop", "cargo,compose").split(",")


def examples(page: str) -> Iterator[Example]:
    text = Path(page).read_text()
    first_marks = "".join(marks for pattern, marks in FIRST_MARKS.items() if fnmatch(page, pattern))
    for found in FENCED_OR_INLINE.finditer(text):
        before = text[: found.start()]
        line = before.count("\n") + 1
        if INLINE_COMMAND.match(found["inline"] or ""):
            code = " ".join(found["inline"].split()).replace("\\|", "|")  # a table needs the backslash
            yield Example(f"{page}:{line}", code, shells_after(before), [], is_inline=True)
        elif found["language"] in ("", "sh", "bash", "zsh", "shell", "console"):
            marks = re.findall(r"skip=.*|\S+", found["marks"].strip() or first_marks)
            yield Example(f"{page}:{line}", textwrap.dedent(found["code"]), shells_after(before), marks)
            first_marks = ""


def shells_after(text: str) -> list[str]:
    return ["bash"] if ASKS_FOR_BASH.search(text) else ["zsh", "bash"]
