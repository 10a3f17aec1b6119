"""The classic C++ library, as PyPI's rocketmq has it. Arguments: name server, prefix, client, scenarios.

Each scenario is a process of its own, as a crash of the library ends the process.
"""

import json
import os
import signal
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rocketmq.client import Message, Producer, PullConsumer, PushConsumer, SendStatus
from rocketmq.ffi import MessageModel

TEXT = "Grüße, 你好, здравствуйте 🚀"
PATIENCE = 75
names, prefix, client, chosen = sys.argv[1:5]
# A client stops when Python frees it, so all are kept.
started: list[Any] = []


@dataclass(frozen=True)
class Got:
    """A delivery. The library frees its message when the callback returns."""

    body: str
    tag: str
    keys: str
    text: str
    attempt: int
    at: float


def copy(m: Any) -> Got:
    texts = [(value or b"").decode() for value in (m.body, m.tags, m.keys, m.get_property("text"))]
    return Got(texts[0], texts[1], texts[2], texts[3], m.reconsume_times + 1, time.monotonic())


def idle_heartbeats() -> int:
    """Counts the rounds of heartbeats in which a client of this process knew no broker yet."""
    logs = Path.home().glob(f"logs/rocketmq-cpp/{os.getpid()}_*")
    return sum(log.read_bytes().count(b"sendheartbeat brokeradd is empty") for log in logs)


def start(c: Any, role: str) -> Any:
    """The role "impostor" is the producer with a wrong secret."""
    c.set_namesrv_addr(names)
    if stem := os.getenv("TANDEM_ACCESS_KEY"):
        secret = "wrong" if role == "impostor" else os.environ["TANDEM_SECRET_KEY"]
        c.set_session_credentials(f"{stem}-{role.replace('impostor', 'producer')}", secret, "LOCAL")
    started.append(c)
    before = idle_heartbeats()
    c.start()
    # The library has one round of heartbeats at its start, and another 10 ms later. A request that meets the second
    # round fails inside the library (see compatibility.md). Only a push consumer repeats its requests later.
    if not isinstance(c, PushConsumer):
        wait(lambda: idle_heartbeats() >= before + 2, lambda: "the library has not logged its first heartbeats")
    return c


def producer(role: str = "producer") -> Any:
    return start(Producer(f"senders-{len(started)}", timeout=10_000), role)


def push(
    topic: str, group: str = "", tags: str = "*", fails: Callable[[Got], bool] = lambda _: False, **options: Any
) -> list[Got]:
    """Starts a push consumer, and returns the list of its deliveries."""
    got: list[Got] = []

    def consume(m: Any) -> None:
        got.append(delivery := copy(m))
        if fails(delivery):
            raise ValueError("this message fails")

    c = PushConsumer(group or topic, **options)
    c.set_instance_name(f"consumer-{len(started)}")
    c.set_thread_count(2)
    c.subscribe(topic, consume, tags)
    start(c, "consumer")
    return got


def message(topic: str, body: str, tag: str = "tag0") -> Any:
    m = Message(topic)
    m.set_body(body)
    m.set_tags(tag)
    m.set_keys("key all")
    m.set_property("text", TEXT)
    return m


def numbered(count: int, first: int = 0) -> list[str]:
    return [f"{i} {TEXT}" for i in range(first, first + count)]


def check(condition: object, text: str) -> None:
    if not condition:
        raise AssertionError(text)


def send(p: Any, topic: str, bodies: Iterable[str]) -> None:
    for i, body in enumerate(bodies):
        status = p.send_sync(message(topic, body, f"tag{i % 3}")).status
        check(status == SendStatus.OK, f"a send has the status {status}")


def wait(condition: Callable[[], object], text: Callable[[], str], seconds: float = PATIENCE) -> None:
    end = time.monotonic() + seconds
    while not condition():
        check(time.monotonic() < end, f"after {seconds} s: {text()}")
        time.sleep(0.02)


def await_all(got: list[Got], bodies: Iterable[str]) -> None:
    wanted = set(bodies)
    wait(lambda: wanted <= {g.body for g in got}, lambda: f"{len(wanted - {g.body for g in got})} have not come")


def once(got: list[Got], bodies: list[str]) -> str:
    await_all(got, bodies)
    check(len(got) == len(bodies), f"{len(got)} deliveries of {len(bodies)} messages")
    check(all(g.keys == "key all" and g.text == TEXT for g in got), "keys or properties have changed")
    return f"{len(bodies)} messages, once each"


def send_receive(topic: str) -> str:
    send(p := producer(), topic, numbered(200))
    p.shutdown()  # else the consumer's heartbeats are signed by the producer's account
    c = start(PullConsumer(topic), "consumer")
    c._get_mq_key = lambda mq: (mq.brokerName, mq.queueId)  # the package's own key lacks the broker group
    return once([copy(m) for m in c.pull(topic)], numbered(200))


def push_all(topic: str) -> str:
    send(p := producer(), topic, numbered(100))
    got = push(topic)
    send(p, topic, numbered(100, 100))
    return once(got, numbered(200))


def tag_filter(topic: str) -> str:
    send(producer(), topic, numbered(60))
    return once(push(topic, tags="tag0 || tag2"), [body for i, body in enumerate(numbered(60)) if i % 3 != 1])


def batch(topic: str) -> str:
    p = producer()
    for first in range(0, 200, 20):
        p.send_batch([message(topic, body) for body in numbered(20, first)])
    return once(push(topic), numbered(200))


def send_kinds(topic: str) -> str:
    p, compressed = producer(), TEXT * 1000
    for body in numbered(20):
        p.send_oneway(message(topic, body))
    started.extend(pending := [message(topic, body) for body in numbered(20, 20)])
    for m in pending:
        p.send_async(m, None, None)
    send(p, topic, [compressed])
    return once(push(topic), [*numbered(40), compressed])


def fifo(topic: str) -> str:
    p, bodies = producer(), [f"{i % 3} {i}" for i in range(60)]
    for i, body in enumerate(bodies):
        p.send_orderly(message(topic, body), i % 3)
    once(got := push(topic, orderly=True), bodies)
    for key in "012":
        order = [g.body for g in got if g.body[0] == key]
        check(order == [body for body in bodies if body[0] == key], f"out of order: {order}")
    return "three keys in order"


def delay_level(topic: str) -> str:
    p, got = producer(), push(topic)
    send(p, topic, ["at once"])
    await_all(got, ["at once"])
    m, sent = message(topic, "later"), time.monotonic()
    m.set_delay_time_level(2)
    p.send_sync(m)
    await_all(got, ["later"])
    check(5 <= (delay := got[-1].at - sent) < 8, f"came after {delay:.1f} s, not after 5 s")
    return f"level 2 came after {delay:.1f} s"


def retry_dlq(topic: str) -> str:
    got = push(topic, fails=lambda _: True)
    send(producer(), topic, ["fails"])
    wait(lambda: len(got) >= 3, lambda: f"{len(got)} attempts", 2 * PATIENCE)
    await_all(push(f"%DLQ%{topic}", group=f"{topic}-reader"), ["fails"])
    check([g.attempt for g in got] == [1, 2, 3], f"attempts {[g.attempt for g in got]}")
    return "three attempts, then a dead letter"


def restart(topic: str) -> str:
    send(p := producer(), topic, numbered(50))
    once(push(topic), numbered(50))
    started[-1].shutdown()
    send(p, topic, numbered(50, 50))
    once(push(topic), numbered(50, 50))
    return "the second consumer goes on where the first has stopped"


def broadcast(topic: str) -> str:
    p, both = producer(), [push(topic, message_model=MessageModel.BROADCASTING) for _ in range(2)]

    def reading() -> bool:
        """A broadcasting consumer begins at the ends of the queues."""
        send(p, topic, probes := [f"probe {time.monotonic()} {i}" for i in range(8)])
        time.sleep(0.5)
        return all(set(probes) <= {g.body for g in got} for got in both)

    wait(reading, lambda: "the consumers do not read all queues")
    send(p, topic, numbered(100))
    for got in both:
        await_all(got, numbered(100))
    return "both have all 100 messages"


def failover(topic: str) -> str:
    """A producer and a consumer pass through the kill of the master, while a member and a new group start."""
    p, running, late = producer(), push(topic), f"{topic}-late"
    send(p, topic, confirmed := numbered(50))
    await_all(running, confirmed)
    print("kill the master", flush=True)
    wait(lambda: os.path.exists("killed"), lambda: "the master was not killed")
    starting: list[list[Got]] = []
    starter = threading.Thread(target=lambda: starting.extend(push(topic, group) for group in (topic, late)))
    starter.start()
    failed, end = 0, time.monotonic() + PATIENCE
    while len(confirmed) < 100:
        check(time.monotonic() < end, f"{failed} sends have failed")
        try:
            send(p, topic, body := numbered(1, len(confirmed) + failed))
            confirmed += body
        except Exception:
            failed += 1
            time.sleep(0.1)
    starter.join()
    check(len(starting) == 2, "a consumer has not started")
    wait(lambda: set(confirmed) <= {g.body for g in running + starting[0]}, lambda: "the running group lacks some")
    await_all(starting[1], confirmed)
    return f"both groups have all 100 confirmed messages; {failed} sends failed"


def refused(topic: str, body: str = "x", role: str = "producer") -> str:
    """The library keeps the reason in its log."""
    began = time.monotonic()
    try:
        producer(role).send_sync(message(topic, body))
    except Exception as e:
        check(time.monotonic() - began < 10, "refused only after 10 s")
        return f"{type(e).__name__}: {e}"[:400]
    raise AssertionError("accepted")


SCENARIOS: dict[str, Callable[[str], str]] = {
    "send-receive": send_receive,
    "push": push_all,
    "tag-filter": tag_filter,
    "batch": batch,
    "send-kinds": send_kinds,
    "fifo": fifo,
    "delay-level": delay_level,
    "retry-dlq": retry_dlq,
    "restart": restart,
    "broadcast": broadcast,
    "failover": failover,
    "err-topic": refused,
    "err-secret": lambda topic: refused(topic, role="impostor"),
}


def report(name: str, ok: bool, detail: str) -> None:
    line = json.dumps({"client": client, "scenario": name, "ok": ok, "detail": detail}, ensure_ascii=False)
    os.write(1, f"{line}\n".encode())


def play(name: str) -> None:
    try:
        report(name, True, SCENARIOS[name](f"{prefix}-{client.replace('.', '')}-{name}"))
    except Exception as e:
        traceback.print_exc()
        report(name, False, f"{type(e).__name__}: {e}"[:400])
    os._exit(0)


def supervise(name: str) -> None:
    code = subprocess.call([sys.executable, __file__, names, prefix, client, name, "child"])
    if code != 0:
        report(name, False, f"died of {signal.Signals(-code).name}" if code < 0 else f"ended with {code}")


if sys.argv[5:]:
    play(chosen)
os.environ["NAMESRV_ADDR"] = names  # else the library may look for a name server at an outside address
with ThreadPoolExecutor(4) as pool:
    list(pool.map(supervise, chosen.split(",")))
