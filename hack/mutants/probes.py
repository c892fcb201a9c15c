"""Finds out which statements each test reaches, including those in the servers and meters that it talks to.

coverage.py can't tell which test a shared server is working for. So each statement gets a probe, which sets one byte
in a file that all processes map into their memory.
"""

import ast
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

_HITS = Path("hits")
_SIZE = 100_000
_MODULE = "import mmap\nwith open({path!r}, 'r+b') as file:\n    HITS = mmap.mmap(file.fileno(), 0)\n"


@contextmanager
def replaced(sources: dict[Path, str]) -> Iterator[None]:
    """Temporarily replaces the source code of some modules."""

    def write(texts: dict[Path, str]) -> None:
        for path, text in texts.items():
            path.write_text(text)
            # Python would overlook a change within the same second that keeps the file's size.
            for cached in path.parent.glob(f"__pycache__/{path.stem}.*"):
                cached.unlink()

    originals = {path: path.read_text() for path in sources}
    try:
        write(sources)
        yield
    finally:
        write(originals)


class Probes(ast.NodeTransformer):
    """Numbers the statements in all functions. `sources` has the modules with a probe before each statement."""

    def __init__(self, modules: Iterable[Path]) -> None:
        self._statements: list[tuple[Path, range]] = []
        self._in_function = False
        self.sources: dict[Path, str] = {}
        for module in modules:
            self._module = module
            self.sources[module] = ast.unparse(self.generic_visit(ast.parse(module.read_text())))
        _HITS.write_bytes(bytes(_SIZE))
        Path("probe_hits.py").write_text(_MODULE.format(path=str(_HITS.resolve())))

    def visit(self, node: ast.AST) -> ast.AST | list[ast.AST]:
        in_function = self._in_function
        self._in_function |= isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        self.generic_visit(node)
        self._in_function = in_function
        if not in_function or not isinstance(node, ast.stmt):
            return node
        probe = ast.parse(f"__import__('probe_hits').HITS[{len(self._statements)}] = 1").body[0]
        self._statements.append((self._module, range(node.lineno, (node.end_lineno or node.lineno) + 1)))
        return [probe, node]

    def at(self, module: Path, line: int) -> set[int]:
        """Returns the probe of the innermost statement on a line. Outside functions, returns all of the module's."""
        probes = {number: lines for number, (path, lines) in enumerate(self._statements) if path == module}
        return next(({number} for number, lines in probes.items() if line in lines), set(probes))


def take_hits() -> list[int]:
    """Returns the probes that were reached since the last call."""
    with _HITS.open("r+b") as file:
        hits = [match.start() for match in re.finditer(b"\x01", file.read())]
        file.seek(0)
        file.write(bytes(_SIZE))
    return hits
