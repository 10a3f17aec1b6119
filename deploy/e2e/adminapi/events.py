"""The steps of walk.py that read the saved history of replication."""

import sys
import time
from typing import Any

from api import API, equal, eventually, pages

OLD_ELECTIONS = 5000  # The harness has saved them on node 0 of broker-a. Election n is at second n of 1970.
RECENT = {"seconds": OLD_ELECTIONS + 1}


def recent(api: API, kind: str, **request: Any) -> list[Any]:
    return pages(api.ListEvents, "events", since=RECENT, kinds=["EVENT_KIND_" + kind], **request)


def read_old_elections(api: API) -> None:
    request: dict[str, Any] = {"until": {"seconds": OLD_ELECTIONS}, "page_size": 10_000}
    epochs: list[int] = []
    times: list[float] = []
    while not times or request["page_token"]:
        began = time.monotonic()
        page = api.ListEvents(**request)
        times.append(time.monotonic() - began)
        epochs += [e.epoch for e in page.events]
        request["page_token"] = page.next_page_token
    print(f"{len(epochs)} events in {len(times)} pages; the slowest took {max(times):.3f} s", file=sys.stderr)
    equal((epochs, len(times)), (list(range(OLD_ELECTIONS, 0, -1)), 5))
    assert min(times) < 1, times  # The machine may be busy during some of the calls.


def old_events(api: API) -> None:
    read_old_elections(api)
    equal([e.epoch for e in pages(api.ListEvents, "events", since={"seconds": 7}, until={"seconds": 9})], [9, 8, 7])
    equal([e.broker for e in recent(api, "START")].count("broker-b"), 1)
    equal({(e.broker, e.cause) for e in recent(api, "HANDOVER")}, {("broker-a", "OPERATOR")})
    equal(recent(api, "HANDOVER", broker="broker-b"), [])


def after_failover(api: API, lost: str, group: Any) -> None:
    """Checks the events while the old master, which had the only file with the old elections, is down."""
    eventually(lambda: [(e.node, e.previous_master) for e in recent(api, "ELECTION")[:1]], [(group.master, lost)])
    election = recent(api, "ELECTION")[0]
    equal((election.broker, election.epoch, len(election.voters)), ("broker-a", group.epoch, 2))
    assert election.cause in ("MASTER_CRASHED", "MASTER_SILENT") and lost in election.summary, election
    assert 0 < election.pause.ToMicroseconds() < 60_000_000, election
    read_old_elections(api)


def after_switches(api: API, standby: str) -> None:
    (node,) = set(api.GetLayout(broker="broker-b").brokers[0].storages) - {standby}
    switches = [(standby, node), (node, standby)]
    eventually(lambda: [(e.previous_master, e.node) for e in recent(api, "SITE_SWITCH")], switches)
    equal(recent(api, "START", broker="broker-b")[0].cause, "STARTED_AFTER_CRASH")
