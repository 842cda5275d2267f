"""Steps in which a disk half works: it damages a file, or fails a sync."""
import os
import shutil
import sys
import time
from fnmatch import fnmatch
from pathlib import Path

from administration import read_placement, settle
from copies import acknowledge_damage, compare_copies
from invariants import check_all
from processes import Node, attempts
from rules import KEYS
from steps_cluster import reshard, start_nodes
from steps_data import erase_key, fill
from world import World

sys.path.append(str(Path(__file__).resolve().parent.parent / "lib"))
from damage import BLOCK, WAYS, choose_byte, contents_of, damage  # noqa: E402

DAMAGE_WAYS = WAYS
# Together these cover the data directory. "journal" is only what the step itself has written.
AREAS = {"journal": "journal/*", "old_journal": "journal/*", "table": "shards/*/*[0-9].[sb]*", "engine": "shards/**/*",
         "ledger": "ledger/*", "access": "access/**/*", "small": "*"}
SYNCED_AREAS = ("journal", "journal", "journal", "ledger", "access", "shards")
# No node reads these again.
UNREAD = ("*/LOG*", "*/OPTIONS-*", "*/shards/*/IDENTITY", "*.new")
# The end of these can look like a write that a crash cut short.
APPENDED_AREAS = ("journal", "ledger", "access")
# A start deletes those that a flush or compaction was writing, unread.
TABLES = (".sst", ".blob")
FAULT_WAIT_S = 5
# A journal that loses less than this has left no evidence; see docs/internals/recovery.md.
UNNOTICED_ROLLBACK_S = 3


def nodes_with_spare_copies(world: World) -> list[Node]:
    """Those whose every shard keeps a quorum without them."""
    groups = [group for groups in read_placement(world).values() for group in groups]
    return [node for node in world.site.cluster.nodes if all(len(group) >= 3 for group in groups if node.name in group)]


def files_of(node: Node, area: str) -> list[Path]:
    paths = sorted((node.directory / "data").glob(AREAS[area]))
    return [path for path in paths if path.is_file() and contents_of([path])]


def damage_file(world: World, node: str, area: str, way: str) -> None:
    cluster = world.site.cluster
    candidates = nodes_with_spare_copies(world)
    if not world.has_level_5 or not candidates:
        return
    victim = candidates[int(node) % len(candidates)]
    stale: frozenset[bytes] = frozenset()
    if area == "journal":
        cluster.kill(victim)
        stale = contents_of(files_of(victim, area))
        start_nodes(world)
        fill(world)
        time.sleep(UNNOTICED_ROLLBACK_S if way == "truncate" else 0)
    cluster.kill(victim)
    files = files_of(victim, area)
    if not contents_of(files) - stale:
        return start_nodes(world)
    path, at = choose_byte(files if area in APPENDED_AREAS else [world.chance.choice(files)], world.chance,
                           (0, 50) if area in APPENDED_AREAS else (0, 100), stale)
    cluster.note(f"{way} at byte {at} of {path.stat().st_size} in {path}")
    damage(path, at, way, world.chance)
    victim.had_disk_fault = True
    if area == "ledger" or ("journal" in area and way != "flip"):
        world.ledgers_with_gaps.add(victim.name)
    world.has_damaged_access_log |= area == "access"
    start_nodes(world)
    compare_copies(world, damaged=victim)
    is_unread = area == "old_journal" or any(fnmatch(str(path), pattern) for pattern in UNREAD)
    # Until a signed head covers an access log's last records, their loss looks like that in a crash.
    may_look_torn = area == "access"
    is_obsolete = path.suffix in TABLES and not path.exists()
    acknowledge_damage(world, victim, f"{way} of {path.name}",
                       must_be_reported=not (is_unread or may_look_torn or is_obsolete))


def drop_unwritten_pages(node: Node) -> None:
    """What a reboot does after a failed sync. tests/lib/sick.c describes the directory."""
    inode = (node.sync_fault / "failed").read_text()
    paths = [path for path in (node.directory / "data").rglob("*") if str(path.stat().st_ino) == inode]
    for page in node.sync_fault.glob(f"{inode}-*") if paths else ():
        at = int(page.name.split("-")[1])
        with open(paths[0], "r+b") as file:
            os.pwrite(file.fileno(), page.read_bytes().ljust(BLOCK, b"\0")[:max(0, paths[0].stat().st_size - at)], at)


def fail_sync(world: World, nodes: str, area: str) -> None:
    """With nodes=all, the disks are on shared storage. The nodes restart and write on, and later they reboot."""
    cluster = world.site.cluster
    if not world.has_level_5:
        return
    victims = list(cluster.nodes) if nodes == "all" else [world.chance.choice(cluster.nodes)]
    for node in victims:
        node.had_disk_fault = True
        node.sync_fault.mkdir()
        (node.sync_fault / "new").write_text(f"*/data/{area}/*")
        (node.sync_fault / "new").replace(node.sync_fault / "armed")
    with cluster.supervising(victims):
        fill(world)
        if area == "ledger":
            reshard(world)
        if area == "shards":
            erase_key(world, world.chance.choice(KEYS))
        for _ in attempts(FAULT_WAIT_S):
            if all((node.sync_fault / "failed").exists() for node in victims):
                break
        for node in victims:
            (node.sync_fault / "armed").unlink(missing_ok=True)
        settle(world.site)
        check_all(world, scans=False)
        fill(world)
    failed = [node for node in victims if (node.sync_fault / "failed").exists()]
    for node in victims:
        cluster.kill(node)
    for node in failed:
        cluster.note(f"{node.label} reboots with {sorted(path.name for path in node.sync_fault.iterdir())}")
        drop_unwritten_pages(node)
    for node in victims:
        shutil.rmtree(node.sync_fault)
    start_nodes(world)
    # No copy may be damaged now, because nothing that the disk lacks was ever trusted.
    compare_copies(world)
    for node in failed:
        acknowledge_damage(world, node, f"a failed sync in {area}", must_be_reported=True)
