"""Prints figures next to their targets and remembers which were missed."""
import sys


class Report:
    def __init__(self, timing: bool):
        self.timing = timing  # False: only correctness decides the exit code.
        self.passed = True

    def heading(self, title: str) -> None:
        print(f"\n{title}\n  {'':42} {'measured':>24}   {'target':18} verdict", flush=True)

    def figure(self, name: str, value: str, target: str = "", verdict: str = "") -> None:
        print(f"  {name:42} {value:>24}   {target:18} {verdict}".rstrip(), flush=True)

    def require(self, name: str, value: str, target: str, met: bool) -> None:
        """A correctness check."""
        self.passed &= met
        self.figure(name, value, target, "ok" if met else "FAILED")

    def target(self, name: str, value: str, target: str, met: bool) -> None:
        """A performance target, which depends on the machine."""
        self.passed &= met or not self.timing
        self.figure(name, value, target, ("ok" if met else "MISSED") if self.timing else "not checked")


def progress(text: str) -> None:
    print(f"  ... {text}", file=sys.stderr, flush=True)
