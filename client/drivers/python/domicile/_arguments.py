"""Checks the application's arguments and converts them to the units of domicile.h, where 0 means the default."""
from __future__ import annotations

import math
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Union

from ._errors import InvalidError

Data = Union[bytes, str, bytearray, memoryview]
Duration = Union[float, timedelta]  # A number counts seconds.
Instant = Union[float, datetime]  # A number is Unix time in seconds.

NEVER = math.inf  # As `ttl` or `expires_at`: the key does not expire, whatever its policy says.
UINT32_MAX = 2**32 - 1
INT64_MAX = 2**63 - 1
UINT64_MAX = 2**64 - 1


def as_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, bytes):
        return data
    if isinstance(data, (bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"expected bytes or str, not {type(data).__name__}")


def as_keys(keys: Iterable[Data]) -> list[bytes]:
    if isinstance(keys, (str, bytes)):
        raise TypeError("expected a list of keys, not one key")
    return [as_bytes(key) for key in keys]


def as_text(name: str, text: object) -> str:
    if not isinstance(text, str):
        raise TypeError(f"{name} must be a str, not {type(text).__name__}")
    if not text:
        raise InvalidError(f"{name} is empty")
    if "\0" in text:
        raise InvalidError(f"{name} contains a NUL character")
    return text


def as_optional_text(name: str, text: object) -> str | None:
    return None if text is None else as_text(name, text)


def as_flag(name: str, flag: object) -> bool:
    if not isinstance(flag, bool):
        raise TypeError(f"{name} must be a bool, not {type(flag).__name__}")
    return flag


def as_integer(name: str, number: object, low: int = 0, high: int = UINT64_MAX) -> int:
    if not isinstance(number, int) or isinstance(number, bool):
        raise TypeError(f"{name} must be an int, not {type(number).__name__}")
    if not low <= number <= high:
        raise InvalidError(f"{name} must be from {low} to {high}, not {number}")
    return number


def as_addition(amount: object, low: object, high: object) -> tuple[int, int, int]:
    """Returns the amount and both bounds."""
    lowest = -INT64_MAX - 1
    return (as_integer("amount", amount, lowest, INT64_MAX),
            lowest if low is None else as_integer("min", low, lowest, INT64_MAX),
            INT64_MAX if high is None else as_integer("max", high, lowest, INT64_MAX))


def duration_ms(name: str, duration: object, high: int = UINT32_MAX) -> int:
    if duration is None:
        return 0
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(seconds, (int, float)) or isinstance(seconds, bool):
        raise TypeError(f"{name} must be a number of seconds, not {type(duration).__name__}")
    if not 0 < seconds * 1000 <= high:
        raise InvalidError(f"{name} must be above 0 and at most {high // 1000} seconds, not {seconds}")
    return max(1, round(seconds * 1000))


def expiry_ms(instant: object, name: str = "expires_at") -> int:
    if isinstance(instant, timedelta):
        raise TypeError(f"{name} must be a datetime or Unix time; use ttl for a duration")
    if isinstance(instant, datetime):
        if instant.utcoffset() is None:
            raise InvalidError(f"{name} needs a datetime with a time zone")
        instant = instant.timestamp()
    return 0 if instant == NEVER else duration_ms(name, instant, INT64_MAX)
