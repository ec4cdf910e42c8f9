"""The whole pipeline under all faults at once: a topic and a table have each row exactly once in the end."""

import collections
import contextlib
import datetime
import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time

import pytest
from paid_orders import PAID_WITHIN_MS, WINDOW_MS

from tests.stores import kafka_proxy
from tests.stores.kafka_proxy import END_TXN, KafkaProxy

PARTITIONS = 3
PATIENCE_S = 180
ITEM_COUNT = 500
COMPACTED = {"cleanup.policy": "compact", "segment.ms": 500, "min.cleanable.dirty.ratio": 0}
SINK_REQUESTS = (kafka_proxy.PRODUCE, kafka_proxy.ADD_OFFSETS_TO_TXN, kafka_proxy.TXN_OFFSET_COMMIT, END_TXN)


class Shop(threading.Thread):
    """Sends about 1,000 orders a second. Most are paid, some twice and some too late.

    Attributes:
        units: of each item, after the changes that it has sent to the topic ``stock``.
        refused: the items of the changes that the table must refuse.
    """

    def __init__(self, kafka):
        super().__init__(daemon=True)
        self.orders = kafka.new_topic(PARTITIONS)
        self.payments = kafka.new_topic(PARTITIONS)
        self.stock = kafka.new_topic(PARTITIONS, config=COMPACTED)
        self.units = {}
        self.refused = []
        self._producer = kafka.producer()
        self._is_closed = threading.Event()

    def run(self):
        draw = random.Random(0)
        for order in itertools.count():
            self._send(self.orders, order, {"ts": order, "order": order, "shop": f"shop {draw.randrange(40)}"})
            paid = order - draw.randrange(PAID_WITHIN_MS * 6 // 5)
            self._send(self.payments, order, {"ts": order, "order": paid, "cents": draw.randrange(10_000)})
            if order % 5 == 0:
                self._change_stock(order, draw)
            if order % 50 == 0 and self._is_closed.wait(0.05):
                return

    def _change_stock(self, order, draw):
        # Half of the items change often, so that compaction removes what a replay would read. The others are soon
        # left alone, so that no later change hides a lost one.
        item = draw.randrange(ITEM_COUNT) + draw.choice([0, order // 20])
        units = None if draw.random() < 0.3 else order
        if order % 2000 == 0:
            item = -1 - order
            units = -1
            self.refused.append(item)
        elif units is None:
            self.units.pop(item, None)
        else:
            self.units[item] = units
        value = None if units is None else json.dumps({"units": units})
        self._producer.produce(self.stock, value, json.dumps({"item": item}))

    def _send(self, topic, number, row):
        while len(self._producer) > 50_000:
            self._producer.poll(0.1)
        self._producer.produce(topic, json.dumps(row), partition=number % PARTITIONS)
        self._producer.poll(0)

    def close(self):
        self._is_closed.set()
        self.join()
        assert self._producer.flush(PATIENCE_S) == 0


class Processes:
    """Two processes with the same command, but for their workers. One that is killed is started again."""

    def __init__(self, folder, env, settings):
        self._folder = folder
        self._env = env | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        self._settings = settings
        self._draw = random.Random(1)
        self._running = {}
        (folder / "progress").touch()
        self._start()
        self._start()

    def _start(self):
        settings = json.dumps(self._settings | {"workers": self._draw.choice([2, 2, 2, 2, 1])})
        with open(self._folder / "log", "ab") as log:
            process = subprocess.Popen(
                [sys.executable, "-P", "-m", "paid_orders", settings], cwd=self._folder, env=self._env, stderr=log
            )
        self._running[process.pid] = process

    @property
    def log(self):
        return (self._folder / "log").read_text()

    def wait_until(self, condition):
        end = time.monotonic() + PATIENCE_S
        while not (found := condition()):
            assert all(process.poll() is None for process in self._running.values()), self.log[-4000:]
            assert time.monotonic() < end, self.log[-4000:]
            time.sleep(0.02)
        return found

    def _publishers(self):
        return [int(pid) for pid in (self._folder / "progress").read_text().split("\n")[:-1]]

    def holder(self, other_than=0):
        """Waits until a process publishes rows, and returns its ID."""
        before = len(self._publishers())
        return self.wait_until(
            lambda: [pid for pid in self._publishers()[before:] if pid in self._running and pid != other_than]
        )[-1]

    def replace(self, pid):
        process = self._running.pop(pid)
        process.kill()
        process.wait()
        self._start()

    def replace_all(self):
        for pid in list(self._running):
            self.replace(pid)

    def drain(self, holder):
        os.kill(holder, signal.SIGUSR1)
        assert [process.wait(PATIENCE_S) for process in self._running.values()] == [0, 0], self.log[-4000:]

    def close(self):
        for process in self._running.values():
            process.kill()
            process.wait()


def kill_holder(processes, proxy, draw):
    """Kills it at any moment, or just before or behind a request of its transaction; then perhaps its successor."""
    pid = processes.holder()
    if draw.random() < 0.5:
        time.sleep(draw.random())
    else:
        intercept = draw.choice([proxy.before, proxy.after])
        fault = intercept(draw.choice(SINK_REQUESTS), lambda: os.kill(pid, signal.SIGKILL))
        fault.wait()
    processes.replace(pid)
    if draw.random() < 0.15:
        time.sleep(2.5 + draw.random())  # about when the successor recovers
        processes.replace_all()


def delay_commit(processes, proxy):
    """A commit request reaches the broker while a later transaction is open."""
    processes.holder()
    late = proxy.hold(END_TXN)
    processes.wait_until(late.happened.is_set)
    processes.wait_until(proxy.before(END_TXN, late.deliver, skip=1).happened.is_set)


def suspend_holder(processes, proxy):
    """It falls asleep in the midst of a commit, and wakes when its standby has published rows."""
    pid = processes.holder()
    processes.wait_until(proxy.before(kafka_proxy.PRODUCE, lambda: os.kill(pid, signal.SIGSTOP)).happened.is_set)
    processes.holder(other_than=pid)
    before = processes.log.count("this one stands by")
    os.kill(pid, signal.SIGCONT)
    processes.wait_until(lambda: processes.log.count("this one stands by") > before)


def restart(server, processes, proxy):
    processes.holder()
    with server.stopped():
        time.sleep(4)


def expected_totals(orders, payments):
    by_number = {order["order"]: order for order in orders}
    assert len(by_number) == len(orders)
    totals = collections.defaultdict(lambda: [0, 0])
    for payment in payments:
        order = by_number.get(payment["order"])
        if order is not None and 0 <= payment["ts"] - order["ts"] <= PAID_WITHIN_MS:
            start = datetime.datetime(1970, 1, 1) + datetime.timedelta(
                milliseconds=order["ts"] // WINDOW_MS * WINDOW_MS
            )
            total = totals[start, order["shop"]]
            total[0] += 1
            total[1] += payment["cents"]
    return sorted((*key, *total) for key, total in totals.items())


def refused_items(bucket):
    letters = [json.loads(line) for key in bucket.keys("state/skipped/") for line in bucket.get(key).splitlines()]
    assert all("stock_units_check" in letter["reason"] for letter in letters)
    return [json.loads(letter["text"])["item"] for letter in letters]


def survive(kafka, postgres, database, minio, shell, folder, *, kills, seconds, restarts):
    """Returns what happened, in words."""
    began_s = time.monotonic()
    draw = random.Random(kills)
    bucket = minio.fresh()
    shop = Shop(kafka)
    totals = kafka.new_topic(PARTITIONS)
    database.run("create table stock (item bigint primary key, units bigint check (units >= 0))")
    settings = {
        "brokers": kafka.proxied_brokers,
        "orders": shop.orders,
        "payments": shop.payments,
        "totals": totals,
        "stock": shop.stock,
        "dsn": database.dsn.replace(f":{postgres.env['PGPASSWORD']}", ""),
        "state": f"{bucket.url}/state/",
    }
    faults = [lambda *parts: kill_holder(*parts, draw)] * kills + [delay_commit, suspend_holder] * max(1, kills // 30)
    if restarts:
        faults += [lambda *parts, server=server: restart(server, *parts) for server in (kafka, postgres, minio)]
    draw.shuffle(faults)
    env = shell.env | bucket.env | postgres.env | {"TMPDIR": str(folder)}  # where killed processes leave their caches
    with KafkaProxy.of(kafka) as proxy, contextlib.closing(Processes(folder, env, settings)) as processes:
        shop.start()
        with contextlib.closing(shop):
            for fault in faults:
                fault(processes, proxy)
            while time.monotonic() - began_s < seconds:
                processes.holder()
            holder = processes.holder()
        processes.drain(holder)
    expected = expected_totals(kafka.rows(shop.orders), kafka.rows(shop.payments))
    in_topic = [
        (datetime.datetime.fromisoformat(row["window_start"]), row["shop"], row["n"], row["cents"])
        for row in kafka.rows(totals)
    ]
    in_table = database.run("select window_start::timestamp, shop, n, cents from totals")
    assert len(expected) > 100
    assert sorted(in_topic) == expected
    assert sorted(in_table) == expected
    assert dict(database.run("select item, units from stock")) == shop.units
    assert sorted(refused_items(bucket)) == sorted(shop.refused)
    change_count = sum(kafka.end_offsets(shop.stock))
    compacted_count = change_count - len(kafka.messages(shop.stock))
    aborted = len(kafka.messages(totals, "read_uncommitted")) - len(in_topic)
    orders = sum(kafka.end_offsets(shop.orders))
    return (
        f"{time.monotonic() - began_s:.0f} s, {kills} kills of the holder: {orders:,} orders "
        f"gave {len(expected):,} rows, each once in the topic and the table; {aborted:,} messages were aborted. "
        f"{change_count:,} changes, of which {compacted_count:,} were compacted and {len(shop.refused)} refused, "
        f"left the right {len(shop.units):,} items"
    )


def test_exactly_once_holds_through_kills_a_delayed_commit_and_a_suspended_holder(
    kafka, postgres, database, minio, shell, tmp_path
):
    survive(kafka, postgres, database, minio, shell, tmp_path, kills=2, seconds=0, restarts=False)


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_exactly_once_holds_through_a_hundred_kills_in_ten_minutes(
    kafka, postgres, database, minio, shell, tmp_path, record_property
):
    outcome = survive(kafka, postgres, database, minio, shell, tmp_path, kills=100, seconds=600, restarts=True)
    record_property("soak", outcome)
    print(outcome)
