"""The steps of walk.py that a provisioning program takes, also twice at once and during a failover."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import count
from threading import Barrier, Event
from typing import Any

import grpc
from api import API, equal, error_info, eventually, refused

ACCOUNT = "provisioned"


def rules_of(team: str) -> list[dict[str, Any]]:
    return [{"resource": f"{kind}:{team}", "actions": ["Sub"]} for kind in ("Group", "Topic")]


def stored_rules(api: API) -> list[str]:
    return [rule.resource for rule in api.GetAccount(name=ACCOUNT).account.rules]


def simultaneous_runs(api: API) -> None:
    def run(team: str, if_etag: int) -> list[str]:
        """Returns the team if it has succeeded."""
        try:
            api.SetRules(name=ACCOUNT, rules=rules_of(team), if_etag=if_etag)
        except grpc.RpcError as error:
            equal(error_info(error).reason, "PRECONDITION_FAILED")
            return []
        return [team]

    api.CreateAccount(account={"name": ACCOUNT}, secret="a secret")
    for turn in range(6):
        etag = api.GetAccount(name=ACCOUNT).account.rules_etag if turn % 2 else 0
        with ThreadPoolExecutor() as pool:
            first, second = pool.map(run, [f"red{turn}", f"blue{turn}"], [etag, etag])
        equal(len(first + second), 1 if etag else 2)
        left = stored_rules(api)
        assert left in [[f"Group:{team}", f"Topic:{team}"] for team in first + second], left


def own_reset(api: API) -> None:
    rules = [{"resource": "Group:billing", "actions": ["Update"]}, {"resource": "Topic:orders", "actions": ["Sub"]}]
    api.SetRules(name=ACCOUNT, rules=rules)
    team = API(api.channel, ACCOUNT, "a secret")
    equal(len(team.ResetOffsets(group="billing", topic="orders", earliest=True).results), 2)
    with refused("ACCESS_DENIED"):
        team.UpdateTopic(topic={"name": "orders", "perm": 4})


def provisioning(api: API) -> None:
    simultaneous_runs(api)
    own_reset(api)
    warnings = api.DeleteTopic(name="orders", validate_only=True).warnings
    (lag,) = api.ListLag(group="billing").lags  # It includes the resent dead letters, which are deleted too.
    unread = f"the topic orders has messages unread by audit (6), billing ({lag.lag})"
    equal([(w.code, w.message) for w in warnings], [("UNREAD_MESSAGES", unread)])


@contextmanager
def changes_meanwhile(api: API) -> Iterator[None]:
    """Makes changes of each kind while the block runs. It repeats only the status codes that the guide names."""

    def rules(turn: int) -> None:
        api.SetRules(name=ACCOUNT, rules=rules_of(f"turn{turn}"))

    def topic(turn: int) -> None:
        api.CreateTopic(topic={"name": f"passing{turn}"})

    def settings(turn: int) -> None:
        api.UpdateConsumerGroup(group={"name": "passing", "retry_max_times": turn % 9 + 1}, allow_missing=True)

    def deletion(turn: int) -> None:
        api.DeleteTopic(name=f"passing{turn}", allow_missing=True)

    def reset(_: int) -> None:
        api.ResetOffsets(group="passing", topic="reminders", latest=True)

    changes = [rules, topic, settings, deletion, reset]
    running, stop = Barrier(len(changes) + 1, timeout=60), Event()

    def repeat(change: Callable[[int], None]) -> int:
        for turn in count():
            eventually(partial(change, turn), None)
            if turn == 0:
                running.wait()
            if stop.wait(0.01):
                break
        return turn

    with ThreadPoolExecutor(len(changes)) as pool:
        last_turns = pool.map(repeat, changes)
        try:
            running.wait()
            yield
        finally:
            stop.set()
            turn, *_ = last_turns
    eventually(lambda: stored_rules(api), [f"Group:turn{turn}", f"Topic:turn{turn}"])
