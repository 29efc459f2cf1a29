#!/usr/bin/env -S python3 -B
"""Lists what an executable offers to programs, one fact a line, and finds the lines of a release that it has lost.

    surface.py check SECTION EXECUTABLE [RELEASES]      fails when a line is lost
    surface.py write SECTION EXECUTABLE COMMIT          writes the listing of a release

SECTION is commands, host or cluster. Needs root.
"""

import sys
from pathlib import Path

import lab
import surface_cluster
import surface_commands
import surface_host

SECTIONS = {"commands": surface_commands, "host": surface_host, "cluster": surface_cluster}


def read(path: Path) -> list[str]:
    return [line for line in path.read_text().splitlines() if line and not line.startswith("#")]


def present_pages(pattern: str) -> str:
    return "".join(path.read_text() for path in lab.HERE.parent.parent.glob(pattern))


def check(name: str, executable: Path, folder: Path) -> None:
    section, excused, lost = SECTIONS[name], set(read(folder / "changed.txt")), []
    listings = sorted(folder.glob(f"*/{name}.txt"))
    if not listings:
        sys.exit(f"error: {folder} has no listing {name}.txt")
    now = None
    for listing in listings:
        if now is None or section is surface_cluster:
            now = set(section.lines(executable, listing.parent, present_pages))
        missing = [line for line in read(listing) if line not in now and line not in excused]
        if section is surface_commands:
            missing = [line for line in missing if not surface_commands.is_accepted(executable, line)]
        lost += [f"{listing.parent.name}: {line}" for line in missing]
    if lost:
        hint = "bring them back; a result that was wrong goes into tests/released/changed.txt, with the reason"
        sys.exit("error: these lines of a release are lost:\n" + "\n".join(lost) + f"\n\nhint: {hint}")


def write(name: str, executable: Path, commit: str) -> None:
    release = lab.HERE / commit

    def page(pattern: str) -> str:
        search = ["grep", "-h", "", commit, "--", f":/{pattern}"]
        return lab.run("git", "-C", lab.HERE, "-c", "safe.directory=*", *search, codes=(0, 1))

    lines = sorted(set(SECTIONS[name].lines(executable, release, page)))
    release.mkdir(exist_ok=True)
    (release / f"{name}.txt").write_text("\n".join(lines) + "\n")


def main(verb: str = "", section: str = "", program: str = "", more: str = "") -> None:
    if verb not in ("check", "write") or section not in SECTIONS or not program or (verb == "write" and not more):
        sys.exit(__doc__)
    executable, folder = Path(program).resolve(), Path(more or lab.HERE).resolve()
    lab.isolate()
    if verb == "check":
        check(section, executable, folder)
    else:
        write(section, executable, more)


if __name__ == "__main__":
    main(*sys.argv[1:5])
