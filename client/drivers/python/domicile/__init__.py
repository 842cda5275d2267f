"""The client of Domicile, a geo-distributed key-value store that enforces data residency.

    with domicile.connect() as db:
        db.put("greeting", "hello")
        assert db.get("greeting") == b"hello"

connect_async() gives the same API for asyncio.
"""
from . import _native
from ._arguments import NEVER
from ._blocking import Client, Download, Feed, Pending, Transaction, Upload, Watch, connect
from ._client import AsyncClient, connect_async
from ._errors import (AccessDeniedError, BusyError, CancelledError, CannotConnectError, ClosedError, ConflictError,
                      Error, HeldError, InvalidError, NoMemoryError, NotFoundError, OutOfBoundsError,
                      PolicyMismatchError, QuorumUnavailableError, ReplacedError, ResidencyRefusedError, TimedOutError,
                      TooLargeError, UnknownOutcomeError, maybe_applied)
from ._feed import AsyncFeed, FeedBatch, FeedEvent, FeedInfo
from ._listing import Located, Page, SubjectPage
from ._options import ReadLevel, Session
from ._results import DeleteResult, Entry, Subject, WriteResult
from ._streams import AsyncDownload, AsyncUpload
from ._transaction import AsyncTransaction
from ._watch import AsyncWatch, Event

__version__ = _native.VERSION
__all__ = [
    "AccessDeniedError", "AsyncClient", "AsyncDownload", "AsyncFeed", "AsyncTransaction", "AsyncUpload", "AsyncWatch",
    "BusyError", "CancelledError", "CannotConnectError", "Client", "ClosedError", "ConflictError", "DeleteResult",
    "Download", "Entry", "Error", "Event", "Feed", "FeedBatch", "FeedEvent", "FeedInfo", "HeldError", "InvalidError",
    "Located", "NEVER", "NoMemoryError", "NotFoundError", "OutOfBoundsError", "Page", "Pending", "PolicyMismatchError",
    "QuorumUnavailableError", "ReadLevel", "ReplacedError", "ResidencyRefusedError", "Session", "Subject",
    "SubjectPage", "TimedOutError", "TooLargeError", "Transaction", "UnknownOutcomeError", "Upload", "Watch",
    "WriteResult", "connect", "connect_async", "maybe_applied",
]

# Tracebacks and pickles use the public names.
for _error in (Error, *Error.__subclasses__()):
    _error.__module__ = __name__
