#!/usr/bin/env python3
"""Runs a program under the system call filters of a systemd unit, without systemd.

usage: under_unit.py UNIT PROGRAM [ARGUMENT...]

It applies SystemCallFilter, MemoryDenyWriteExecute and RestrictNamespaces' refusal of clone3. A call that the filter
denies kills the process, where systemd returns EPERM, so that a test notices calls whose errors are ignored. For paths
that no test runs, it first checks the C library functions that the program imports.
"""
import ctypes
import errno
import functools
import mmap
import os
import subprocess
import sys

ALLOW, ERRNO, KILL_PROCESS, MASKED_EQ = 0x7FFF0000, 0x50000, 0x80000000, 7
# Functions of the C library whose system call has another name.
WRAPPERS = {"pthread_setschedparam": "sched_setscheduler", "pthread_attr_setschedpolicy": "sched_setscheduler",
            "pthread_setschedprio": "sched_setparam", "pthread_setaffinity_np": "sched_setaffinity",
            "nice": "setpriority", "setrlimit": "prlimit64", "setrlimit64": "prlimit64", "prlimit": "prlimit64"}


class Comparison(ctypes.Structure):
    _fields_ = [("argument", ctypes.c_uint), ("op", ctypes.c_int),
                ("mask", ctypes.c_uint64), ("value", ctypes.c_uint64)]


@functools.cache
def groups():
    listing = subprocess.run(["systemd-analyze", "syscall-filter"], capture_output=True, text=True, check=True).stdout
    blocks = ([line.strip() for line in block.splitlines()] for block in listing.split("\n\n"))
    return {lines[0]: [name for name in lines[1:] if not name.startswith("#")] for lines in blocks if lines}


def expand(names):
    return set().union(*(expand(groups()[name]) if name.startswith("@") else {name} for name in names))


def denied_imports(program: str, allowed: set[str]) -> list[str]:
    listing = subprocess.run(["nm", "-Du", program], capture_output=True, text=True, check=True).stdout
    functions = {line.split()[-1].partition("@")[0] for line in listing.splitlines()}
    calls = {WRAPPERS.get(function, function) for function in functions}
    return sorted(calls & expand(["@privileged", "@resources"]) - allowed)


def load(default, rules):
    """Each rule is an action, a system call, and bits that must be set in its third argument."""
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint32(default)))
    for action, name, bits in rules:
        number = library.seccomp_syscall_resolve_name(name.encode())
        comparison = ctypes.byref(Comparison(2, MASKED_EQ, bits, bits))
        if number >= 0 and library.seccomp_rule_add_array(context, action, number, int(bits != 0), comparison):
            sys.exit(f"cannot add a rule for {name}")
    if library.seccomp_load(context) != 0:
        sys.exit("cannot load the filter")


with open(sys.argv[1]) as unit:
    settings = [line.strip().partition("=")[::2] for line in unit]
allowed = expand(["@default"])
for value in (value for name, value in settings if name == "SystemCallFilter"):
    calls = expand(value.lstrip("~").split())
    allowed = allowed - calls if value.startswith("~") else allowed | calls
if denied := denied_imports(sys.argv[2], allowed):
    sys.exit(f"{sys.argv[1]} denies system calls that the program makes: {' '.join(denied)}")
refusals = []
if ("MemoryDenyWriteExecute", "yes") in settings:
    refusals.append((ERRNO | errno.EPERM, "mmap", mmap.PROT_WRITE | mmap.PROT_EXEC))
    refusals.append((ERRNO | errno.EPERM, "mprotect", mmap.PROT_EXEC))
if ("RestrictNamespaces", "yes") in settings:
    refusals.append((ERRNO | errno.ENOSYS, "clone3", 0))
load(ALLOW, refusals)
load(KILL_PROCESS, [(ALLOW, name, 0) for name in allowed])
os.execv(sys.argv[2], sys.argv[2:])
