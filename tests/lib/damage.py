#!/usr/bin/python3 -IS
"""Damages one place of one file, as a failing disk does. For tests/cluster/test_damage and the lifecycle model."""
import argparse
import os
import random
from collections.abc import Iterable
from pathlib import Path

BLOCK = 4096
WAYS = ("flip", "zero", "truncate")


def written_blocks(path: Path) -> dict[int, bytes]:
    """By offset. Zeros are left out, because files are preallocated with them."""
    data = path.read_bytes()
    return {at: block for at in range(0, len(data), BLOCK) if (block := data[at:at + BLOCK].rstrip(b"\0"))}


def contents_of(paths: Iterable[Path]) -> frozenset[bytes]:
    return frozenset(block for path in paths for block in written_blocks(path).values())


def choose_byte(paths: Iterable[Path], chance: random.Random, percent: tuple[int, int] = (0, 100),
                stale: frozenset[bytes] = frozenset()) -> tuple[Path, int]:
    """Returns a byte that is not 0, from that range of such bytes in all the files.

    `stale` has blocks to avoid, such as those that a recycled journal segment may still contain.
    """
    blocks = [(path, at, block) for path in paths for at, block in written_blocks(path).items() if block not in stale]
    counts = [len(block) - block.count(0) for _, _, block in blocks]
    if not blocks:
        raise ValueError("there is nothing to damage")
    left = int(sum(counts) * chance.uniform(*percent) / 100) % sum(counts)
    for (path, at, block), count in zip(blocks, counts):
        if left < count:
            return path, at + [offset for offset, byte in enumerate(block) if byte][left]
        left -= count
    raise AssertionError("the counts do not add up")


def damage(path: Path, at: int, way: str, chance: random.Random) -> None:
    with open(path, "r+b") as file:
        if way == "flip":
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1 << chance.randrange(8)]), at)
        elif way == "zero":
            start = at - at % BLOCK
            os.pwrite(file.fileno(), bytes(min(BLOCK, path.stat().st_size - start)), start)
        else:
            file.truncate(at)


def make_unreadable(path: Path, at: int, link: Path) -> None:
    """For a node whose SICK_BAD_BLOCK is `link`; see sick.c. The link keeps the inode from being reused."""
    link.with_suffix(".at").write_text(str(at))
    os.link(path, link)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("way", choices=(*WAYS, "unreadable"))
    parser.add_argument("files", type=Path, nargs="+")
    parser.add_argument("--seed", required=True)
    parser.add_argument("--percent", type=int, nargs=2, default=(0, 100), help="the range of the bytes to choose from")
    parser.add_argument("--stale", type=Path, nargs="*", default=(), help="files whose blocks are not chosen")
    parser.add_argument("--bad-block", type=Path, required=True, help="the node's SICK_BAD_BLOCK")
    options = parser.parse_args()
    chance = random.Random(options.seed)
    path, at = choose_byte(options.files, chance, tuple(options.percent), contents_of(options.stale))
    print(f"byte {at} of {path.stat().st_size} in {path.parent.name}/{path.name}")
    if options.way == "unreadable":
        make_unreadable(path, at, options.bad_block)
    else:
        damage(path, at, options.way, chance)


if __name__ == "__main__":
    main()
