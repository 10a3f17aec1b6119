"""The steps of the walk for UsageService. They send through two proxies, as an application would."""

from typing import Any

import grpc
from apache.rocketmq.v2 import definition_pb2, service_pb2, service_pb2_grpc
from api import API, PATIENCE, equal, eventually, pages, refused
from tandem.cluster.v1 import usage_pb2

CURRENT, PREVIOUS = usage_pb2.Client.SECRET_CURRENT, usage_pb2.Client.SECRET_PREVIOUS


def send(channel: grpc.Channel, secret: str, client_id: str, size: int) -> bool:
    message = {"topic": {"name": "metered"}, "system_properties": {"message_id": "1"}, "body": b"x" * size}
    metadata = [*API(channel, "meter", secret).metadata, ("x-mq-client-id", client_id)]
    response = service_pb2_grpc.MessagingServiceStub(channel).SendMessage(
        service_pb2.SendMessageRequest(messages=[message]), metadata=metadata, timeout=PATIENCE
    )
    return bool(response.status.code == definition_pb2.OK)


def clients(api: API, **request: Any) -> list[tuple[str, int]]:
    return [(c.client_id, c.secret) for c in api.ListClients(account="meter", **request).clients]


def stored(api: API, **request: Any) -> dict[str, tuple[int, int]]:
    """Returns the messages and the whole MiB of the topics that begin with "order"."""
    topics = pages(api.ListTopicUsage, "topics", prefix="order", **request)
    return {t.topic: (t.messages, t.stored_bytes >> 20) for t in topics if not t.incomplete}


def usage(api: API, other_proxy: str) -> None:
    equal(stored(api), {"orders": (10, 8)})
    equal(stored(api, broker="broker-b"), {"orders": (5, 4)})
    by_size = pages(api.ListTopicUsage, "topics", order_by="stored_bytes")
    equal(sorted(t.topic for t in by_size[:2]), ["%DLQ%billing", "orders"])
    equal([t.stored_bytes for t in by_size], sorted((t.stored_bytes for t in by_size), reverse=True))
    equal(api.ListTopicUsage(page_size=1).total_stored_bytes, sum(t.stored_bytes for t in by_size))

    api.CreateTopic(topic={"name": "metered"})
    rules = [{"resource": "Topic:metered", "actions": ["Pub"]}]
    api.CreateAccount(account={"name": "meter", "rules": rules}, secret="first secret")
    with grpc.insecure_channel(other_proxy) as far:
        eventually(lambda: send(far, "first secret", "far", 10), True)
        api.RotateSecret(name="meter", secret="second secret")
        assert send(api.channel, "second secret", "near", 1000)
        eventually(lambda: clients(api), [("far", PREVIOUS), ("near", CURRENT)])
        equal(len({c.proxy for c in pages(api.ListClients, "clients")}), 2)
        (account,) = pages(api.ListAccountUsage, "accounts", account="meter")
        equal((account.clients, account.clients_with_previous_secret, account.totals.sent_bytes), (2, 1, 1010))

        def busiest() -> str:
            assert send(api.channel, "second secret", "near", 1000)
            first = api.ListClients(order_by="sent_bytes", page_size=1).clients[0]
            return first.client_id if first.rates.sent_bytes else ""

        eventually(busiest, "near")
        with refused("SECRET_IN_USE"):
            api.RotateSecret(name="meter", finish=True)
    eventually(lambda: clients(api, previous_secret_only=True), [])
    assert api.RotateSecret(name="meter", finish=True).changed
    api.DeleteTopic(name="metered")


def usage_after_failover(api: API) -> None:
    eventually(lambda: stored(api), {"orders": (10, 8)})
    equal(clients(api), [("near", CURRENT)])
    equal([a.account for a in api.ListAccountUsage(account="meter").accounts], ["meter"])

    def misses_the_dead_proxies() -> bool:
        """A broker's proxy has died with its master."""
        missing = [(f.reason, f.metadata["address"]) for f in api.ListClients().missing]
        return missing == [("PROXY_SILENT", p.address) for p in api.GetClusterStatus().status.proxies if not p.up]

    eventually(misses_the_dead_proxies, True)
