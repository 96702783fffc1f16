"""Plots the results of `run kubernetes` as SVG: the worst write p99 against the number of nodes.

Tests/Conformance/run kubernetes-plot [RESULTS [SVG]]

Paths are absolute or relative to the repository. A later result for the same program, members and nodes replaces an earlier one.
"""

import json
import math
import sys
from dataclasses import dataclass
from xml.sax.saxutils import escape

from harness.releases import ROOT

RESULTS = ROOT / ".build" / "bench-kubernetes.jsonl"
PLOT = ROOT / ".build" / "kubernetes-load.svg"
LIMIT_MS = 50

PANELS = {1: "One member", 3: "Three members"}
WIDTH, HEIGHT = 860, 400
PANEL_WIDTH, PANEL_LEFT, PANEL_STRIDE = 335, 80, 415
TOP, BOTTOM = 70, 320
# Mid-tones on a transparent background have enough contrast on both white and black.
TEXT, LIMIT_COLOR, QUORATE_COLOR, ETCD_COLORS = "#767f89", "#e5484d", "#2f81f7", ("#c77700", "#a371f7", "#2da44e")


@dataclass(frozen=True)
class Point:
    nodes: int
    #: None if the run gave no latencies.
    p99_ms: float | None
    failed: bool


Series = dict[str, list[Point]]


def read_results(text: str) -> dict[int, Series]:
    """The points of each program, ordered by nodes, for each cluster size."""
    latest = {}
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip():
            continue
        try:
            record = json.loads(line)
            p99 = max(record.get("write_p99_ms", {}).values(), default=0) or None
            point = Point(record["nodes"], p99, p99 is None or record["write_errors"] > 0)
            latest[record["members"], record["program"], point.nodes] = point
        except (ValueError, KeyError, AttributeError, TypeError) as error:
            raise ValueError(f"line {number} is not a result of `run kubernetes`: {error!r}") from None
    panels: dict[int, Series] = {}
    for (members, program, _), point in sorted(latest.items()):
        if members in PANELS:
            panels.setdefault(members, {}).setdefault(program, []).append(point)
    if not panels:
        raise ValueError("no results for one or three members")
    return panels


def label(x: float, y: float, text: str, anchor: str = "middle", color: str = TEXT, extra: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" fill="{color}"{extra}>{escape(text)}</text>'


def line(points: list[tuple[float, float]], color: str, extra: str = "") -> str:
    coordinates = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return f'<polyline points="{coordinates}" fill="none" stroke="{color}"{extra}/>'


def cross(x: float, y: float, color: str) -> str:
    return f'<path d="M{x - 5:.1f} {y - 5:.1f}l10 10m0 -10l-10 10" stroke="{color}" stroke-width="2.5"/>'


def marker(x: float, y: float, program: str, color: str) -> str:
    """Shapes differ too, for readers who cannot distinguish the colors."""
    if program == "quorate":
        return f'<circle cx="{x:.1f}" cy="{y:.1f}" r="4" fill="{color}"/>'
    return f'<rect x="{x - 4:.1f}" y="{y - 4:.1f}" width="8" height="8" fill="{color}"/>'


def tick_step(largest: int) -> int:
    """A round step that covers `largest` in at most five ticks."""
    return next(step for power in range(12) for factor in (1, 2, 5) if (step := factor * 10**power) * 5 >= largest)


def panel(left: float, title: str, series: Series, decades: range, colors: dict[str, str]) -> list[str]:
    largest = max(point.nodes for points in series.values() for point in points)
    step = tick_step(largest)
    end = math.ceil(largest / step) * step
    right, middle = left + PANEL_WIDTH, left + PANEL_WIDTH / 2

    def x(nodes: int) -> float:
        return left + PANEL_WIDTH * nodes / end

    def y(milliseconds: float) -> float:
        return BOTTOM - (BOTTOM - TOP) * (math.log10(milliseconds) - decades[0]) / (len(decades) - 1)

    parts = [label(middle, TOP - 14, title, extra=' font-weight="bold"'), label(middle, BOTTOM + 38, "nodes")]
    for value in (10.0**decade for decade in decades):
        parts.append(line([(left, y(value)), (right, y(value))], TEXT, ' stroke-opacity="0.3"'))
        parts.append(label(left - 8, y(value) + 4, f"{value:g} ms" if value < 1000 else f"{value / 1000:g} s", "end"))
    for nodes in range(0, end + 1, step):
        parts += [line([(x(nodes), BOTTOM), (x(nodes), BOTTOM + 5)], TEXT), label(x(nodes), BOTTOM + 19, f"{nodes:,}")]
    parts.append(line([(left, TOP), (left, BOTTOM), (right, BOTTOM)], TEXT))
    parts.append(line([(left, y(LIMIT_MS)), (right, y(LIMIT_MS))], LIMIT_COLOR, ' stroke-dasharray="6 4"'))
    parts.append(label(left - 8, y(LIMIT_MS) + 6, f"{LIMIT_MS} ms", "end", LIMIT_COLOR))
    for program, points in series.items():
        color = colors[program]
        parts.append(line([(x(each.nodes), y(each.p99_ms)) for each in points if each.p99_ms], color, ' stroke-width="2"'))
        for each in points:
            place = x(each.nodes), y(each.p99_ms) if each.p99_ms else TOP
            parts.append(cross(*place, color) if each.failed else marker(*place, program, color))
    return parts


def plot(panels: dict[int, Series]) -> str:
    points = [point for series in panels.values() for each in series.values() for point in each]
    exponents = [math.log10(value) for value in (LIMIT_MS, *(each.p99_ms for each in points if each.p99_ms))]
    decades = range(math.floor(min(exponents)), math.ceil(max(exponents)) + 1)
    others = sorted({program for series in panels.values() for program in series} - {"quorate"})
    colors = {"quorate": QUORATE_COLOR} | {name: ETCD_COLORS[at % len(ETCD_COLORS)] for at, name in enumerate(others)}
    title = "Write latency under Kubernetes load: p99 of the slowest kind of write"
    parts = [f"<title>{title}</title>", label(WIDTH / 2, 24, title, extra=' font-size="15" font-weight="bold"')]
    for at, (members, series) in enumerate(panels.items()):
        parts += panel(PANEL_LEFT + at * PANEL_STRIDE, PANELS[members], series, decades, colors)
    x, y = PANEL_LEFT, HEIGHT - 16
    for program, color in colors.items():
        name = "Quorate" if program == "quorate" else program.replace("-", " ")
        parts += [marker(x, y - 4, program, color), label(x + 12, y, name, "start", color)]
        x += 125
    parts += [line([(x - 14, y - 4), (x + 4, y - 4)], LIMIT_COLOR, ' stroke-dasharray="6 4"')]
    parts += [label(x + 12, y, "limit", "start", LIMIT_COLOR)]
    if any(each.failed for each in points):
        parts += [cross(x + 90, y - 4, TEXT), label(x + 102, y, "writes failed", "start")]
    size = f'width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} role="img" font-family="sans-serif" font-size="13">'
    return "\n".join([head, *parts, "</svg>\n"])


def main(results: str = str(RESULTS), target: str = str(PLOT)) -> None:
    try:
        (ROOT / target).write_text(plot(read_results((ROOT / results).read_text())))
    except OSError as error:
        sys.exit(str(error))
    except ValueError as error:
        sys.exit(f"{ROOT / results}: {error}")
    print(f"wrote {ROOT / target}")


if __name__ == "__main__":
    if len(sys.argv) > 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
