"""Writes the events of the Nexmark benchmark, an online auction, to three files of JSON lines.

Proportions, skew, prices and sizes follow the defaults of the suite that Apache Beam and Flink use. The events are our
own, so results are not comparable with published ones. The same seed and count give the same bytes. Each file is in
order of ``date_time``, which is in milliseconds since 1970.

The peers import this module in their own environments, so it needs only the standard library.
"""

from __future__ import annotations

import json
import random
import string
from pathlib import Path

COLUMNS = {
    "persons": {
        "id": int,
        "name": str,
        "email_address": str,
        "credit_card": str,
        "city": str,
        "state": str,
        "date_time": int,
        "extra": str,
    },
    "auctions": {
        "id": int,
        "item_name": str,
        "description": str,
        "initial_bid": int,
        "reserve": int,
        "date_time": int,
        "expires": int,
        "seller": int,
        "category": int,
        "extra": str,
    },
    "bids": {"auction": int, "bidder": int, "price": int, "date_time": int, "extra": str},
}
DISORDER_S = 4  # The events are in order, but the suite's watermark lags by this much.
EVENTS_PER_S = 10_000
FIRST_TIME_MS = 1_700_000_000_000
FIRST_ID = 1000

# A round is one person, then the auctions, then the bids.
ROUND_AUCTIONS = 3
ROUND_BIDS = 46
ROUND_EVENTS = 1 + ROUND_AUCTIONS + ROUND_BIDS

HOT_AUCTION_SHARE = 0.5
HOT_BIDDER_SHARE = 0.75
HOT_SELLER_SHARE = 0.75
HOT_ID_SPACING = 100  # One id in so many is hot, until the next such id exists.
OPEN_AUCTIONS = 100
ACTIVE_PERSONS = 1000
ID_LEAD = 10  # An event may name so many ids that do not exist yet.
CATEGORIES = range(10, 15)

# With this much padding, the values of a person have about 200 bytes, those of an auction 500, and those of a bid 100.
PERSON_EXTRA_BYTES = 130
AUCTION_EXTRA_BYTES = 390
BID_EXTRA_BYTES = 68
LETTER_POOL_BYTES = 1 << 16

GIVEN_NAMES = ("Ada", "Bruno", "Chen", "Dara", "Emil", "Farah", "Goran", "Hana", "Ines", "Jonas", "Kofi")
FAMILY_NAMES = ("Abara", "Berg", "Costa", "Dunn", "Endo", "Fischer", "Garcia", "Haddad", "Ivanov")
PLACES = (("Tucson", "AZ"), ("Fresno", "CA"), ("Nampa", "ID"), ("Salem", "OR"), ("Tacoma", "WA"), ("Casper", "WY"))


def path_of(folder: Path, table: str) -> Path:
    """Returns the file of one of the tables in ``COLUMNS``."""
    return folder / f"{table}.jsonl"


def write_events(folder: Path, event_count: int, seed: int = 1, events_per_s: int = EVENTS_PER_S) -> None:
    """Creates a folder with the three files.

    Args:
        event_count: of all files together.
        events_per_s: of event time. A low rate gives a small input many windows.
    """
    folder.mkdir(parents=True)
    generator = EventGenerator(seed, events_per_s)
    with (
        path_of(folder, "persons").open("w") as persons,
        path_of(folder, "auctions").open("w") as auctions,
        path_of(folder, "bids").open("w") as bids,
    ):
        for event_index in range(event_count):
            round_index, position = divmod(event_index, ROUND_EVENTS)
            time_ms = FIRST_TIME_MS + event_index * 1000 // events_per_s
            if position == 0:
                persons.write(generator.person_line(round_index, time_ms))
            elif position <= ROUND_AUCTIONS:
                auction_index = round_index * ROUND_AUCTIONS + position - 1
                auctions.write(generator.auction_line(auction_index, round_index, time_ms))
            else:
                last_auction = (round_index + 1) * ROUND_AUCTIONS - 1
                bids.write(generator.bid_line(last_auction, round_index, time_ms))


class EventGenerator:
    """Draws events as lines of JSON. Its arguments count persons and auctions from 0, and ids begin at ``FIRST_ID``."""

    def __init__(self, seed: int, events_per_s: int) -> None:
        # Only random() is promised to give the same numbers in every version of Python.
        self._random = random.Random(seed).random
        self._letters = "".join(string.ascii_lowercase[self._below(26)] for _ in range(LETTER_POOL_BYTES))
        # An auction lasts, on average, until OPEN_AUCTIONS more have begun.
        self._mean_auction_ms = OPEN_AUCTIONS * ROUND_EVENTS * 1000 // (ROUND_AUCTIONS * events_per_s)

    def person_line(self, person_index: int, time_ms: int) -> str:
        city, state = PLACES[self._below(len(PLACES))]
        person = {
            "id": FIRST_ID + person_index,
            "name": f"{GIVEN_NAMES[self._below(len(GIVEN_NAMES))]} {FAMILY_NAMES[self._below(len(FAMILY_NAMES))]}",
            "email_address": f"{self._text(5)}@{self._text(4)}.example",
            "credit_card": " ".join(f"{self._below(10_000):04}" for _ in range(4)),
            "city": city,
            "state": state,
            "date_time": time_ms,
            "extra": self._text(PERSON_EXTRA_BYTES),
        }
        return json.dumps(person, separators=(",", ":")) + "\n"

    def auction_line(self, auction_index: int, last_person: int, time_ms: int) -> str:
        is_hot = self._random() < HOT_SELLER_SHARE
        seller = _hot(last_person) if is_hot else self._recent(last_person, ACTIVE_PERSONS)
        initial_bid = self._price()
        auction = {
            "id": FIRST_ID + auction_index,
            "item_name": self._text(12),
            "description": self._text(50),
            "initial_bid": initial_bid,
            "reserve": initial_bid + self._price(),
            "date_time": time_ms,
            "expires": time_ms + 1 + self._below(2 * self._mean_auction_ms),
            "seller": FIRST_ID + seller,
            "category": CATEGORIES[self._below(len(CATEGORIES))],
            "extra": self._text(AUCTION_EXTRA_BYTES),
        }
        return json.dumps(auction, separators=(",", ":")) + "\n"

    def bid_line(self, last_auction: int, last_person: int, time_ms: int) -> str:
        if self._random() < HOT_AUCTION_SHARE:
            auction = _hot(last_auction)
        else:
            auction = self._recent(last_auction, OPEN_AUCTIONS)
        if self._random() < HOT_BIDDER_SHARE:
            bidder = _hot(last_person) + 1  # The hot bidder must not be the hot seller.
        else:
            bidder = self._recent(last_person, ACTIVE_PERSONS)
        # Nearly all events are bids, and this is faster than json.dumps. No value needs escaping.
        return (
            f'{{"auction":{FIRST_ID + auction},"bidder":{FIRST_ID + bidder},"price":{self._price()},'
            f'"date_time":{time_ms},"extra":"{self._text(BID_EXTRA_BYTES)}"}}\n'
        )

    def _below(self, limit: int) -> int:
        return int(self._random() * limit)

    def _recent(self, last_index: int, count: int) -> int:
        first_index = max(0, last_index + 1 - count)
        return first_index + self._below(last_index + 1 + ID_LEAD - first_index)

    def _price(self) -> int:
        """Returns cents, log-uniform between one dollar and a million."""
        return round(100 * 10 ** (6 * self._random()))

    def _text(self, mean_length: int) -> str:
        """Returns letters, up to a fifth more or fewer than the mean."""
        length = round(mean_length * (0.8 + 0.4 * self._random()))
        offset = self._below(LETTER_POOL_BYTES - length)
        return self._letters[offset : offset + length]


def _hot(last_index: int) -> int:
    return last_index - last_index % HOT_ID_SPACING
