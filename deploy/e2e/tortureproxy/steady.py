"""Sends until its input ends, and consumes until it is killed. Arguments: endpoints, history, sends a second."""
import itertools
import sys
import threading
import time

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message, MessageListener,
                      Producer, PushConsumer, SimpleConsumer)

history = open(sys.argv[2], "ab", buffering=0)
stopped = threading.Event()


def note(what, body):
    history.write(f"{int(time.time() * 1000)} python {what} {body}\n".encode())


def started(kind, *args, **more):
    client = kind(ClientConfiguration(sys.argv[1], Credentials()), *args, **more)
    client.startup()
    return client


class Listener(MessageListener):
    def __init__(self, group):
        self.group = group

    def consume(self, m):
        note(self.group, m.body.decode())
        return ConsumeResult.SUCCESS


def send(producer, topic):
    for n in itertools.count():
        m, stream = Message(), topic + "-python"
        if topic == "fifo":
            m.message_group = stream = f"{stream}{n % 8}"
        body = f"{stream} {n}"
        m.topic, m.body = topic, body.encode()
        try:
            producer.send(m)
            note("sent", body)
        except Exception as e:
            note("failed", body)
            print(body, e, file=sys.stderr)
        if stopped.wait(1 / int(sys.argv[3])):
            return note("done", topic + " 0")


def receive(simple):
    while True:
        try:
            for m in simple.receive(16, 15) or []:
                note("simple", m.body.decode())
                simple.ack(m)
        except Exception as e:
            print("simple", e, file=sys.stderr)
            time.sleep(0.2)


def main():
    for group, topic in ("push", "normal"), ("fifo", "fifo"):
        started(PushConsumer, group, Listener(group), {topic: FilterExpression("*")})
    simple = started(SimpleConsumer, "simple", {"normal": FilterExpression("*")}, await_duration=5)
    receiver = threading.Thread(target=receive, args=(simple,))
    receiver.start()
    producer = started(Producer, ("normal", "fifo"))
    for topic in "normal", "fifo":
        threading.Thread(target=send, args=(producer, topic)).start()
    sys.stdin.read()
    stopped.set()
    receiver.join()


main()
