"""A pytest plugin that leaves out the tests marked `variation`, as `make test` does."""

from collections.abc import Generator

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--variations", choices=["include", "exclude", "only"], default="include", help="the tests marked variation")


def is_variation(item: pytest.Item) -> bool:
    mark = item.get_closest_marker("variation")
    if mark is None:
        return False
    return "but" not in mark.kwargs or item.name != f"{item.originalname}[{mark.kwargs['but']}]"


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem(collector: pytest.Collector, name: str) -> Generator[None, object, object]:
    """Fails if `but` names no case, because a renamed parameter would silently take the test out of `make test`."""
    cases = yield
    if cases and isinstance(cases, list):
        mark = cases[0].get_closest_marker("variation")
        if mark and (mark.args or mark.kwargs) and all(is_variation(each) or each.get_closest_marker("slow") for each in cases):
            raise collector.CollectError(f'{name}: variation(but="ID") must name one of its cases that is not slow')
    return cases


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (choice := config.getoption("--variations")) != "include":
        wanted = choice == "only"
        config.hook.pytest_deselected(items=[item for item in items if is_variation(item) != wanted])
        items[:] = [item for item in items if is_variation(item) == wanted]
