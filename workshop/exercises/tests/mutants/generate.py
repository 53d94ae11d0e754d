"""generate.py EXERCISE SEED COUNT SOLUTION: writes mutants into this folder, and prints the model's verdict
for each.

A mutant is a right program with a line dropped, two lines swapped or a value replaced. Of each kind of
verdict, at most COUNT are chosen, and three times as many `subtle` ones: these are wrong, but right in the
world of the task. The programs of loops.py are chosen separately, so that each run has some of them.
"""

import random
import re
import sys
from itertools import combinations
from pathlib import Path

import loops
import model
from others import OTHERS

# Each occurrence of a pattern is replaced with each of its texts.
VALUES = {
    r'"gala"|shop\.PURCHASE': ['"other"', "shop.BUYER", "shop.PURCHASE", "shop.EVENTS[0]"],
    r"(?<=lock\()(event|one|two)": ['"other"', "shop.BUYER", "shop.EVENTS[0]"],
    r"sorted\(shop\.EVENTS\)(?=:)": ["[min(shop.EVENTS)]", "[max(shop.EVENTS)]"],
    r"(?<=lock\()\"all\"": ['"-".join(shop.EVENTS)', '"-".join(sorted(shop.EVENTS))', "min(shop.EVENTS)"],
    r"(?<=key=)shop\.PURCHASE": ["None", "f'{shop.PURCHASE}-{attempt}'"],
    r"(?<=charge\()(?=\))": ['"other"', "shop.BUYER", "shop.PURCHASE"],
    r"\b\d\b": ["0", "1", "2"],
    r"(\w+\.seats|seats\[event\]) - 1": ["0", "1"],
    r"\b(first|stock)(?=\.)": ["first", "stock"],
    r"(?<==)(token|\w+\.version)\b": ["None", "1", "token", "stock.version"],
    r"seats\[event\]": ["seats[shop.EVENTS[0]]", "min(seats.values())"],
    r" (>|==) ": [" > ", " >= ", " == ", " != "],
    r" (and|or) ": [" and ", " or "],
    r"\b(True|False)\b": ["True", "False"],
    r"\bnot ": [""],
    r"\ball\(": ["any("],
    r"\bsorted\(": ["list(", "reversed("],
    r"\bwhile ": ["if "],
    r"shop\.lock": ["shop.try_lock"],
}


def with_plain_unlock(source):
    """Replaces `with` and `finally` with plain calls, so that a mutant can drop or move the unlock. The model
    also needs this: it stops a program with an exception, which must not cause another call.
    """
    body = r"((?:\1 .*\n|\n)+)"

    def dedent(lines):
        return re.sub(r"(?m)^    ", "", lines)

    def lock_and_unlock(found):
        indent, name, variable, lines = found.groups()
        assignment = f"{variable} = " if variable else ""
        return f"{indent}{assignment}shop.lock({name})\n{dedent(lines)}{indent}shop.unlock({name})\n"

    source = re.sub(r"(?m)^( +)with shop\.lock\((.*)\)(?: as (\w+))?:\n" + body, lock_and_unlock, source)
    return re.sub(r"(?m)^( +)(?:try|finally):\n" + body, lambda found: dedent(found[2]), source)


def mutants(source):
    lines = [line for line in source.splitlines() if line.strip() and not line.strip().startswith("#")]
    changeable = [i for i, line in enumerate(lines) if not re.match(r"import|def|buy\(|pay\(", line)]

    def with_lines(changes):
        return "\n".join(
            re.match(" *", line)[0] + changes.get(i, line).lstrip() for i, line in enumerate(lines)
        )

    source = with_lines({})
    yield source
    for i in changeable:
        yield with_lines({i: "if True:" if lines[i].endswith(":") else "pass"})
    for i, j in combinations(changeable, 2):
        yield with_lines({i: lines[j], j: lines[i]})
        yield "\n".join(lines[{i: j, j: i}.get(k, k)] for k in range(len(lines)))
    for pattern, texts in VALUES.items():
        for text in texts:
            yield re.sub(pattern, text, source)
            for found in re.finditer(pattern, source):
                yield source[: found.start()] + text + source[found.end() :]


def kind(exercise, source):
    for index, world in enumerate(model.worlds(exercise)):
        try:
            model.try_all_orders(exercise, source, world)
        except SyntaxError:
            return None
        except model.Undecided as reason:
            return f"exempt: {reason}"
        except (model.Wrong, model.Broken) as error:
            return "subtle" if index else type(error).__name__.lower()
    return "right"


def choose(exercise, sources, limits):
    """Yields sources with their verdicts, up to the limit for each kind. Exempt ones have no limit."""
    for source in sources:
        if not any(limits.values()):
            return
        verdict = kind(exercise, source)
        if limits.get(verdict):
            limits[verdict] -= 1
            yield source, verdict
        elif verdict and verdict.startswith("exempt"):
            yield source, verdict


def main(exercise, seed, count, solution):
    originals = [with_plain_unlock(solution)] + ["import shop" + other for other in OTHERS[exercise]]
    assert all(kind(exercise, source) == "right" for source in originals)
    changed = sorted({mutant for source in originals for mutant in mutants(source)})
    limits = {"right": count, "wrong": count, "broken": count, "subtle": 3 * count}
    # A right program with a loop needs the most runs.
    loop_limits = {**limits, "right": count // 5}
    for name, sources, most in [("mutant", changed, limits), ("loop", loops.programs(exercise), loop_limits)]:
        random.Random(seed).shuffle(sources)
        for number, (source, verdict) in enumerate(choose(exercise, sources, most)):
            Path(f"{name}{number}.py").write_text(source)
            print(f"{name}{number}.py", verdict)


main(*map(int, sys.argv[1:4]), sys.argv[4])
