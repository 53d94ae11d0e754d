"""Reads the code blocks, remedies and replacements from the manual, so that the tests run what
people copy.
"""

import re
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
SECTIONS = (DOCS / "reference/sql.md").read_text()
PAGE = (
    "".join((DOCS / name).read_text() for name in ["strategies.md", "sql-shop.md", "sql-checkout.md"])
    + SECTIONS
)
PROSE = " ".join(re.sub(r"^```.*?^```", "", SECTIONS, flags=re.S | re.M).split())


def block(name):
    [code] = re.findall(rf"^```\w+ recipe={name}\n(.*?)^```", PAGE, re.S | re.M)
    return code


def mentions(words: str) -> bool:
    """Looks at all four pages, and `says` only at the one about other libraries and databases."""
    return words in " ".join(PAGE.split())


def says(words):
    return words in PROSE


def quoted(beginning):
    """Returns the inline code that begins in this way."""
    found = {code for code in re.findall(r"`(.+?)`", PROSE) if code.startswith(beginning)}
    assert len(found) == 1, f"the manual must have one `{beginning}...`, but has {list(found)}"
    return found.pop()


def replacements(database):
    """Returns the table's column for this database. A cell without code is either `same` or `nothing`."""
    header, _, *rows = [line.strip("|").split("|") for line in SECTIONS.splitlines() if line.startswith("|")]
    [column] = [number for number, title in enumerate(header) if database in title]
    cells = {row[0].strip(" `"): row[column].strip(" `") for row in rows}
    return {old: "" if new == "nothing" else new for old, new in cells.items() if new != "same"}


def statements(name, database):
    """Returns the statements of an SQL block, with the changes that the manual names for this database."""
    sql = re.sub(r"--.*", "", block(name))
    if database != "PostgreSQL":
        changes = replacements(database)
        words = "|".join(map(re.escape, changes))
        sql = re.sub(rf"(?<!\w)({words})(?!\w)", lambda found: changes[found[0]], sql)
    if database in ("MySQL", "MariaDB") and says(
        "each `references` as a separate `foreign key` with column names"
    ):
        sql = sql.replace(" references event", ", foreign key (event_id) references event (event_id)")
        sql = sql.replace(" references purchase", ", foreign key (purchase_id) references purchase (id)")
        sql = sql.replace(" references seat", " references seat (event_id, seat)")
    return [statement.strip() for statement in sql.split(";") if statement.strip()]
