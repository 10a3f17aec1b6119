"""Calls every method of tandem.admin.v1 and checks the results.

Usage: walk.py ADDRESS CA_FILE SECRET STANDBY OTHER_PROXY
"""

import sys
import time
from pathlib import Path
from typing import Any

import grpc
from api import API, equal, eventually, pages, refused
from events import after_failover, after_switches, old_events
from provisioning import changes_meanwhile, provisioning
from tandem.admin.v1 import cluster_status_pb2, message_pb2
from usage import usage, usage_after_failover

BOTH = ["broker-a", "broker-b"]


def ask_harness(request: str) -> None:
    print(request, flush=True)
    equal(input(), "done")


def await_health(api: API) -> Any:
    """Returns the state of broker-a when the cluster has no problem and could fail over."""
    status = None
    try:
        for response in api.WatchClusterStatus(interval={"nanos": 200_000_000}):
            status = response.status
            if status.verdict == cluster_status_pb2.VERDICT_HEALTHY and status.brokers[0].failover_ready:
                return status.brokers[0]
    except grpc.RpcError as error:
        raise AssertionError(f"the last status was {status}") from error
    raise AssertionError("the watch has ended")


def lag(api: API, **request: Any) -> list[int]:
    return [row.lag for row in api.ListLag(group="billing", **request).lags]


def layout(api: API) -> None:
    eventually(lambda: api.WhoAmI().account.name, "admin", also=grpc.StatusCode.UNAUTHENTICATED)
    equal([(b.name, len(b.storages)) for b in api.GetLayout().brokers], [("broker-a", 3), ("broker-b", 1)])
    await_health(api)
    equal([b.name for b in api.GetClusterStatus(broker="broker-b").status.brokers], ["broker-b"])
    with refused("NO_SUCH_BROKER"):
        api.GetClusterStatus(broker="broker-c")


def topics(api: API) -> None:
    topic = {"name": "orders", "read_queues": 1, "write_queues": 1, "attributes": {"message.type": "NORMAL"}}
    api.CreateTopic(topic=topic, validate_only=True)
    with refused("ENTRY_NOT_FOUND"):
        api.GetTopic(name="orders")
    for name in "orders", "orders", "orders-eu":
        equal(sorted(api.CreateTopic(topic=topic | {"name": name}).topic.brokers), BOTH)
    api.CreateTopic(topic={"name": "reminders"})
    with refused("EXISTS_OTHERWISE"):
        api.CreateTopic(topic=topic | {"read_queues": 2})
    api.UpdateTopic(
        topic={"name": "orders", "read_queues": 2, "write_queues": 9, "attributes": {"dedup.window": "1m"}},
        update_mask={"paths": ["read_queues", "attributes"]},
    )
    settings = api.GetTopic(name="orders").topic.brokers.values()
    equal([(t.read_queues, t.write_queues, len(t.attributes)) for t in settings], [(2, 1, 2)] * 2)
    equal([t.name for t in pages(api.ListTopics, "topics", prefix="orders")], ["orders", "orders-eu"])
    equal(api.DeleteTopic(name="orders-eu").brokers, BOTH)
    equal(api.DeleteTopic(name="orders-eu", allow_missing=True).brokers, [])


def consumer_groups(api: API) -> None:
    for name in "billing", "billing-eu":
        equal(sorted(api.CreateConsumerGroup(group={"name": name}).group.brokers), BOTH)
    api.UpdateConsumerGroup(group={"name": "billing", "retry_max_times": 3}, update_mask={"paths": ["retry_max_times"]})
    equal([g.retry_max_times for g in api.GetConsumerGroup(name="billing").group.brokers.values()], [3, 3])
    equal([g.name for g in pages(api.ListConsumerGroups, "groups", prefix="billing")], ["billing", "billing-eu"])
    equal(api.DeleteIdleConsumerGroups(idle_for={"seconds": 3600}).deleted, 0)
    equal(api.DeleteConsumerGroup(name="billing-eu").brokers, BOTH)
    ask_harness("traffic")
    equal([m.client_id for m in pages(api.ListMembers, "members", group="billing")], ["worker"])
    eventually(lambda: api.GetTopicSize(name="orders").messages, 10)
    eventually(lambda: lag(api), [6])
    eventually(lambda: api.DescribeConsumerGroup(group="billing").summary.dead_letters, 4)
    equal([n.group for n in pages(api.ListConsumerNotices, "notices")], ["billing"])


def messages(api: API) -> None:
    found = pages(api.FindMessages, "messages", topic="orders", since={"seconds": 1})
    equal([(m.position.broker, m.keys[0]) for m in found], [(b, f"order-{i}") for b in BOTH for i in range(5)])
    equal(pages(api.FindMessages, "messages", topic="orders"), found[::-1])
    eventually(lambda: [m.body for m in api.FindMessages(topic="orders", key="order-3").messages], [b"order-3"] * 2)
    copies = pages(api.FindMessages, "messages", message_id=found[1].message_id, include_outcomes=True)
    equal([m.position.topic for m in copies], ["orders", "%DLQ%billing"])
    equal([(o.group, o.state) for o in copies[0].outcomes], [("billing", message_pb2.MessageOutcome.STATE_DEAD_LETTER)])
    equal(api.FindMessages(message_id=found[7].offset_message_id).messages, [found[7]])
    pieces = api.ReadMessageBody(position=found[0].position, message_id=found[0].message_id)
    equal(b"".join(piece.data for piece in pieces), b"data" * 2**20)
    with refused("NO_SUCH_MESSAGE"):
        list(api.ReadMessageBody(position=found[0].position, message_id=found[1].message_id))


def dead_letters(api: API) -> None:
    def resend(**request: Any) -> list[tuple[int, int]]:
        *_, last = api.ResendDeadLetters(group="billing", **request)
        return [(total.sent, total.sent_before) for total in last.totals]

    equal([(n.broker, n.waiting) for n in pages(api.CountDeadLetters, "counts")], [(b, 2) for b in BOTH])
    letters = pages(api.ListDeadLetters, "dead_letters", group="billing")
    equal([(d.original_topic, d.message.body_size) for d in letters], [("orders", 7), ("orders", 4 << 20)] * 2)
    equal([r.dead_letter for r in api.ExportDeadLetters(group="billing")], letters[::-1])
    equal(resend(validate_only=True), [(2, 0), (2, 0)])
    equal(resend(filter={"message_ids": [letters[-1].message.message_id]}), [(1, 0)])
    equal(resend(), [(1, 1), (2, 0)])
    equal(resend(), [(0, 2), (0, 2)])
    eventually(lambda: lag(api), [10])
    with refused("NO_SUCH_GROUP"):
        api.ListDeadLetters(group="unknown")


def offsets(api: API) -> None:
    api.ResetOffsets(group="billing", topic="orders", latest=True, validate_only=True)
    equal(lag(api, topic="orders"), [6])
    equal([r.broker for r in api.ResetOffsets(group="billing", topic="orders", earliest=True).results], BOTH)
    equal(lag(api, topic="orders", view="LAG_VIEW_BROKER"), [5, 5])
    equal(api.CommitOffset(broker="broker-a", group="audit", topic="orders", offset=4).offset, 4)
    stored = pages(api.ListConsumerOffsets, "offsets", group="audit")
    equal([(o.broker, o.queue.offset) for o in stored], [("broker-a", 4)])
    equal([(row.group, row.lag) for row in pages(api.ListLag, "lags", topic="orders")], [("audit", 6), ("billing", 10)])
    with refused("OFFSET_BEYOND_END"):
        api.CommitOffset(broker="broker-a", group="audit", topic="orders", offset=99)
    eventually(lambda: [o.offset for o in pages(api.ListDelayOffsets, "offsets") if o.level == 1], [1, 1])
    equal(api.ResetDelayOffset(broker="broker-a", level=1, offset=0).old_offset, 1)


def accounts(api: API) -> None:
    rules = [{"resource": "Topic:orders", "actions": ["Get"]}]
    equal([api.CreateAccount(account={"name": "team"}, secret="first secret").changed for _ in range(2)], [True, False])
    equal([a.name for a in pages(api.ListAccounts, "accounts")], ["admin", "team"])
    team = API(api.channel, "team", "first secret")
    api.GrantRights(name="team", rules=rules)
    equal([t.name for t in team.ListTopics().topics], ["orders"])
    assert api.ExplainRight(name="team", action="Get", resource="Topic:orders").allowed
    api.RevokeRights(name="team", rules=rules)
    with refused("ACCESS_DENIED"):
        team.GetTopic(name="orders")
    grant = "tandemctl rights grant team --action Get --resource Topic:orders"
    eventually(lambda: grant in api.ListDenials().commands, True)
    api.UpdateAccount(account={"name": "team", "quota": {"send_messages": 5}}, update_mask={"paths": ["quota"]})
    equal(api.GetAccount(name="team").account.quota.send_messages, 5)
    api.RotateSecret(name="team", secret="second secret", overlap={"seconds": 0})
    equal(API(api.channel, "team", "second secret").WhoAmI().account.name, "team")
    with refused("BAD_CREDENTIALS"):
        team.WhoAmI()
    equal([api.DeleteAccount(name="team").changed for _ in range(2)], [True, False])


def retirement(api: API) -> None:
    (step,) = api.RetireBroker(broker="broker-b")
    assert step.began and not step.removable and "orders" in step.changed_topics, step
    assert ("orders", "billing", 5) in [(w.topic, w.consumer_group, w.messages) for w in step.waiting], step
    equal(list(api.CreateTopic(topic={"name": "late"}, validate_only=True).topic.brokers), ["broker-a"])
    with refused("LAST_BROKER_GROUP"):
        list(api.RetireBroker(broker="broker-a"))
    *_, last = api.ReinstateBroker(broker="broker-b", wait=True)
    assert last.reinstated, last
    equal(api.GetTopic(name="orders").topic.brokers["broker-b"].perm, 6)


def roles(api: API) -> None:
    before = await_health(api)
    assert not api.Demote(address=before.master).result.already_slave
    assert await_health(api).epoch > before.epoch
    with refused("NO_SUCH_NODE"):
        api.Promote(broker="broker-a", node_id=7)
    with refused("NO_STANDBY"):
        api.ChangeSite(address=before.master, action="SITE_ACTION_SWITCH")
    promoted = api.Promote(broker="broker-a", node_id=0).address  # The proxy is at node 2, which must survive.
    equal(await_health(api).master, promoted)
    assert api.Promote(address=promoted).result.already_open


def failover(api: API) -> None:
    master = await_health(api).master
    watch = api.WatchClusterStatus(interval={"nanos": 200_000_000})
    next(watch)
    with changes_meanwhile(api):
        ask_harness("kill " + master)
        eventually(lambda: sorted(api.CreateTopic(topic={"name": "after-failover"}).topic.brokers), BOTH)
    status = next(r.status for r in watch if r.status.brokers[0].master not in ("", master))
    equal(status.verdict, cluster_status_pb2.VERDICT_UNHEALTHY)
    assert any(f.subject.address == master and f.code and f.remedy for f in status.findings), status
    eventually(lambda: lag(api, topic="orders"), [10])
    eventually(lambda: [n.resent for n in api.CountDeadLetters().counts], [2, 2])
    equal(len(pages(api.FindMessages, "messages", topic="orders")), 10)
    after_failover(api, master, status.brokers[0])
    usage_after_failover(api)


def partial_failure(api: API) -> None:
    ask_harness("kill " + api.GetLayout().brokers[1].storages[0])
    with refused("PARTIAL_FAILURE", done_brokers="broker-a", failed_brokers="broker-b"):
        api.CreateTopic(topic={"name": "half"}, timeout=20)
    half = api.GetTopic(name="half", timeout=20)
    equal((list(half.topic.brokers), [f.broker for f in half.missing]), (["broker-a"], ["broker-b"]))
    ask_harness("restart")
    eventually(lambda: sorted(api.CreateTopic(topic={"name": "half"}).topic.brokers), BOTH)
    await_health(api)


def sites(api: API, standby: str) -> None:
    for generation, address in enumerate([standby, api.GetLayout().brokers[1].storages[0]], start=1):
        result = api.ChangeSite(address=address, action="SITE_ACTION_SWITCH").result
        equal((result.master, result.generation), (address, generation))
        await_health(api)


def main(address: str, ca_file: str, secret: str, standby: str, other_proxy: str) -> None:
    with grpc.secure_channel(address, grpc.ssl_channel_credentials(Path(ca_file).read_bytes())) as channel:
        api = API(channel, "admin", secret)

        def metering(api: API) -> None:
            usage(api, other_proxy)

        steps = [layout, topics, consumer_groups, messages, dead_letters, offsets, accounts, retirement, roles]
        for step in [*steps, provisioning, metering, old_events, failover, partial_failure]:
            began = time.monotonic()
            step(api)
            print(f"{step.__name__}: {time.monotonic() - began:.1f} s", file=sys.stderr)
        sites(api, standby)
        after_switches(api, standby)
    left = api.methods.keys() - api.succeeded
    assert not left, f"these methods were not called: {sorted(left)}"
    print(f"all {len(api.methods)} methods work", file=sys.stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
