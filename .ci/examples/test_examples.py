"""Gives .ci/check-examples a wrong block of each kind, and the repaired one. Needs no shop."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

CHECK = Path(__file__).resolve().parent.parent / "check-examples"

# The wrong command, words of the advice, and the repaired command.
MISTAKES = [
    ("cargo run  # it's slow", "comment", "echo 'a # b' /#token"),
    ("# first\ntrue", "comment", "cat <<END\n# it's a file?!\nEND"),
    ("curl $box_office/audit?wait=5s", "file pattern", 'curl "$box_office/audit?wait=5s"; echo $?'),
    ('echo "$(curl $box_office?a=1)"', "file pattern", 'echo "$(curl "$box_office?a=1")?"'),
    ("docker compose --profile * down", "file pattern", "tar -xzf last-*.tar.gz"),
    ("jq .items[0]", "file pattern", "[ -f a ] && jq '.items[0]' a"),
    ("[ a == b ]", "begins with =", "[[ a == b ]]"),
    ('flags="-a -l"\nls $flags', "split", 'text="a b"\necho "$text"'),
    ("kill $(jobs -p)", "process ids", "kill %1; wait $!"),
    ("status=1", "another name", "curl -d 'status=1' x"),
    ("for path in a; do ls; done", "another name", "for file in a; do ls; done"),
    ("read -p Name name", "only bash", "read name"),
    ('docker pull "$image:latest"', "operator", 'docker pull "${image}:latest" $host:80'),
    ("cat <<END\n$image:latest\nEND", "operator", "cat <<'END'\n$image:latest\nEND"),
    ("echo ${urls[0]}", "arrays", 'echo "${urls[@]}"'),
    ('sale=$(curl -H "Key: $RANDOM")', "$RANDOM", "now=$(date) key=$RANDOM"),
    ('curl -H "Key: $RANDOM" | jq', "$RANDOM", 'curl -H "Key: $RANDOM"'),
    (r"echo 'a\nb'", "backslashes", r"printf 'a\nb'"),
    ('echo "sold!out"', "earlier command", "echo 'sold!out'; ! [ a != b ]"),
    ("if true; then\n\tls\nfi", "tab", "if true; then\n  ls\nfi"),
    ("$ ls", "prompt", "ls"),
    ("set -e\nls", "close", "(set -e; ls)"),
    ("docker compose exec -T a ls\nls", "reads the next", "docker compose exec -T a \\\n  ls </dev/null\nls"),
    ("kubectl exec -it a -- ls\nls", "reads the next", "kubectl exec a -- ls\nls"),
    ("cargo run -- lab 1\nls", "reads the next", "ls\ncargo run -- lab 1"),
    ("cargo run\nls", "does not end", "cargo run &\nls"),
    ("docker compose up\nls", "does not end", "docker compose up -d\nls"),
    ("source <(lockctl completions bash)", "loads nothing", 'eval "$(lockctl completions bash)"'),
    ("ls |& cat", "bash 3.2", "ls 2>&1 | cat"),
    ("sed -i s/a/b/ file", "macOS", "sed -i.old s/a/b/ file"),
    ("echo 'a", "syntax", "echo 'a'"),
]


def block(code, marks="exit=0"):
    return f"```sh {marks}\n{code}\n```\n"


class CheckExamples(unittest.TestCase):
    def check(self, mode, pages, **variables):
        """Returns the lines with WRONG of each page, as one text."""
        with tempfile.TemporaryDirectory() as folder:
            files = [Path(folder, f"{number}.md") for number in range(len(pages))]
            for file, page in zip(files, pages):
                file.write_text(page)
            done = subprocess.run(
                [CHECK, mode, *files],
                env={**os.environ, "SHOP": "cargo", **variables},
                capture_output=True,
                text=True,
            )
        self.assertEqual((done.returncode, done.stderr), (int("WRONG" in done.stdout), ""))
        return [
            "\n".join(line for line in done.stdout.splitlines() if line.startswith(f"WRONG   {file}"))
            for file in files
        ]

    def paste(self, *pages, **variables):
        return self.check("http://127.0.0.1:8080", pages, **variables)

    def test_each_mistake_is_refused_also_in_a_block_that_does_not_run(self):
        for marks in ("skip=it is slow", "by=.ci/run"):
            for (code, advice, _), found in zip(
                MISTAKES, self.check("--marks", [block(case[0], marks) for case in MISTAKES])
            ):
                self.assertIn(advice, found, code)

    def test_each_repaired_command_is_accepted(self):
        for (_, _, code), found in zip(
            MISTAKES, self.check("--marks", [block(case[2]) for case in MISTAKES])
        ):
            self.assertEqual(found, "", code)

    def test_a_command_in_a_sentence_is_checked(self):
        self.assertIn("process ids", self.check("--marks", ["Run `kill\n$(jobs -p)`."])[0])

    def test_asking_for_bash_allows_only_later_commands_that_work_in_bash(self):
        ask, comment = "Type `bash`.\n", block("true # a")
        found = self.check("--marks", [ask + comment, comment + ask, ask + block('echo "a!b"')])
        self.assertEqual(list(map(bool, found)), [False, True, True])

    def test_wrong_marks_are_refused(self):
        marks = ["", "has=a", "exit=0 exti=1", "exit=0 shop=other", "by=missing", "skip=slow"]
        self.assertNotIn("", self.check("--marks", [block("true", mark) for mark in marks]))

    def test_a_block_for_bash_fails_in_the_real_zsh(self):
        codes = [
            "[ a ] # comment",
            "f() { # comment\ntrue; }; f",
            "echo a?b",
            'a="1 = 2"; ! test $a || false',
            "status=1",
            "a=B; [ $a:latest = B:latest ]",
        ]
        for code, found in zip(codes, self.paste(*map(block, codes))):
            self.assertIn(" in zsh ", found, code)
            self.assertNotIn(" in bash ", found, code)

    def test_a_wrong_outcome_fails_in_both_shells(self):
        pages = [
            block('echo "sold!out of"'),
            block("false\ntrue"),
            block("true", "exit=1"),
            block("true pasted", "exit=0 has=pasted"),
            block("echo HTTP/1.1 409", "expect=201"),
            block("exit"),
        ]
        for page, found in zip(pages, self.paste(*pages)):
            self.assertEqual(found.count("WRONG"), 2, page)

    def test_a_command_that_reads_the_pasted_lines_fails(self):
        self.assertEqual(
            self.paste(block("head -1\ntrue\nhead -1"), BLOCK_SECONDS="0.5")[0].count("did not end"), 2
        )

    def test_blocks_share_a_shell_whose_programs_end_with_the_page(self):
        with tempfile.NamedTemporaryFile() as lock:
            first = block(f"exec 9<{lock.name}; flock -n 9\nsleep 600 &\nfail() {{ sh -c 'exit 99'; }}")
            self.assertEqual(self.paste(first + block("fail\necho sold", "exit=99 has=sold")), [""])


if __name__ == "__main__":
    unittest.main()
