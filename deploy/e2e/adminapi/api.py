"""A client of tandem.admin.v1 that uses only generated stubs, and notes which methods have succeeded."""

import hmac
import importlib
import pkgutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import grpc
from google.rpc import error_details_pb2
from grpc_status import rpc_status

PACKAGE = "tandem.admin.v1"
PATIENCE = 60  # Only what hangs waits for so many seconds.


class API:
    """Has each method of each service as an attribute, which takes the request's fields as keywords."""

    def __init__(self, channel: grpc.Channel, account: str, secret: str) -> None:
        self.channel = channel
        token = hmac.new(secret.encode(), b"tandem token 1", "sha256").hexdigest()
        self.metadata = [("authorization", f"Bearer {account}:{token}")]
        self.methods: dict[str, tuple[Any, Any, bool]] = {}
        self.succeeded: set[str] = set()
        for module in pkgutil.iter_modules(importlib.import_module(PACKAGE).__path__, PACKAGE + "."):
            if module.name.endswith("_pb2"):
                self._add_services(importlib.import_module(module.name), importlib.import_module(module.name + "_grpc"))

    def _add_services(self, messages: Any, stubs: Any) -> None:
        for service in messages.DESCRIPTOR.services_by_name.values():
            stub = getattr(stubs, service.name + "Stub")(self.channel)
            for method in service.methods:
                assert method.name not in self.methods, f"two services have the method {method.name}"
                request = getattr(messages, method.input_type.name)
                self.methods[method.name] = getattr(stub, method.name), request, method.server_streaming

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method, request, streams = self.methods[name]

        def note(response: Any) -> Any:
            self.succeeded.add(name)
            return response

        def call(timeout: float = PATIENCE, **fields: Any) -> Any:
            result = method(request(**fields), metadata=self.metadata, timeout=timeout, wait_for_ready=True)
            return map(note, result) if streams else note(result)

        return call


def pages(method: Callable[..., Any], field: str, **request: Any) -> list[Any]:
    """Returns a whole list, which it reads in pages of one entry."""
    entries: list[Any] = []
    while True:
        response = method(page_size=1, **request)
        assert len(getattr(response, field)) <= 1 and not getattr(response, "missing", None), response
        entries += getattr(response, field)
        if not response.next_page_token:
            return entries
        request["page_token"] = response.next_page_token


def error_info(error: grpc.RpcError) -> Any:
    info, status = error_details_pb2.ErrorInfo(), rpc_status.from_call(error)
    assert status and status.details[0].Unpack(info), error
    return info


@contextmanager
def refused(reason: str, **metadata: str) -> Iterator[None]:
    try:
        yield
    except grpc.RpcError as error:
        info = error_info(error)
        assert info.reason == reason and metadata.items() <= dict(info.metadata).items(), info
    else:
        raise AssertionError(f"the call did not fail with {reason}")


def equal(got: object, want: object) -> None:
    assert got == want, f"got {got!r:.2000}, want {want!r:.2000}"


def eventually(read: Callable[[], object], want: object, also: grpc.StatusCode | None = None) -> None:
    """Repeats a call until it has the result. It tolerates the errors that the guide says to repeat, and one more."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        try:
            if read() == want:
                return
        except grpc.RpcError as error:
            if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, also):
                raise
        time.sleep(0.1)
    equal(read(), want)
