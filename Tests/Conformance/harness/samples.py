"""Compares the sample output in the manual with what the commands have printed: samples.py PAGE SECTION < OUTPUT

Tests/Systemd runs this file on its own, so it imports only the standard library.
"""

import pathlib
import re
import sys

#: Commands ask only at a terminal.
PROMPT = "Type yes to continue"


def sample_lines(page, section):
    """The lines of each `text` block that directly follows one of the section's `sh` blocks."""
    parts = ["", *re.split(r"^##+ (.*)\n", pathlib.Path(page).read_text(), flags=re.M)]
    text = dict(zip(parts[::2], parts[1::2], strict=True))[section]
    samples = re.findall(r"^```sh\n(?:(?!```).*\n)*```\n```text\n((?:(?!```).*\n)*)", text, re.M)
    return [line for sample in samples for line in sample.splitlines() if PROMPT not in line]


def shape(line):
    """The line without what differs between runs: directories, numbers, IDs, units, lists of hosts and padding."""
    line = re.sub(r"(?<![\w:/])/[^\s\"]*/", "/", line)
    line = re.sub(r"\b[0-9a-f]{6,}\b|\d[\dTZ:.]*(?:[mµ]?s\b|[KM]\b| [kM]?B\b)?", "0", line)
    line = re.sub(r"node0(?:, node0)*", "node0", line)
    line = re.sub(r"\b(key|member)s\b", r"\1", line)
    return re.sub(r"([-─ ])\1+", r"\1", " ".join(line.split()))


def missing(page, section, output):
    """The sample lines that the output lacks. `…` stands for any text."""
    printed = [shape(line) for line in output.splitlines()]
    patterns = {line: re.escape(shape(line)).replace("…", ".*") for line in sample_lines(page, section)}
    return [line for line, pattern in patterns.items() if not any(re.fullmatch(pattern, each) for each in printed)]


if __name__ == "__main__":
    lines = missing(sys.argv[1], sys.argv[2], sys.stdin.read())
    sys.exit("".join(f"the manual shows, but the commands did not print: {line}\n" for line in lines) or None)
