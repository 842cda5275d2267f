"""A feed's consumer, which keeps an index as docs/guides/feeds.md says. It runs only between steps."""
from dataclasses import dataclass, field

import domicile

from rules import is_regular

# Only load.py writes a batch of more events. Its backlog is read at once.
BACKLOG_EVENTS = 100
POLL_S = 1


@dataclass
class Consumer:
    name: str
    prefix: str
    home: str | None
    # The moment of the model's history up to which every event is acknowledged.
    drained_at: int
    # Whether a shard of the feed may have lost its quorum since then.
    may_be_lost: bool = False
    # The last put of each key. It outlives a crash.
    index: dict[str, domicile.FeedEvent] = field(default_factory=dict)
    client: domicile.Client | None = None
    feed: domicile.Feed | None = None

    @property
    def caught_up(self) -> bool:
        return self.feed is not None and self.feed.caught_up

    def stop(self) -> None:
        if self.feed is not None:
            self.feed.close()
        self.feed = None

    def apply(self, event: domicile.FeedEvent) -> None:
        name = event.key.decode()
        if event.kind == "put":
            self.index[name] = event
        elif event.kind in ("delete", "expire"):
            self.index.pop(name, None)
        elif event.kind in ("left", "erased"):
            self.index = {key: put for key, put in self.index.items() if put.subject != event.key}

    def take_batch(self, client: domicile.Client, acknowledge: bool) -> list[domicile.FeedEvent] | None:
        """Returns None if the feed is lost, or if a recovery of meta has forgotten it."""
        if self.feed is None or client is not self.client:
            self.stop()
            self.client, self.feed = client, client.feed(self.name)
        try:
            events: list[domicile.FeedEvent] = []
            while True:
                batch = self.feed.poll(POLL_S)
                for event in batch:
                    if not is_regular(event.key):
                        self.apply(event)
                        events.append(event)
                if len(batch) <= BACKLOG_EVENTS:
                    break
            if acknowledge:
                self.feed.ack()
        except (domicile.ConflictError, domicile.NotFoundError):
            return None
        return events
