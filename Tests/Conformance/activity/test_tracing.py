"""etcd's tracing flags, against a receiver built from OpenTelemetry's own definitions."""

import concurrent.futures
import itertools
import socket

import grpc
import pytest
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from harness import web
from harness.client import Client
from harness.control import Operator
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def attributes(holder):
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in holder.attributes}


class Collector(trace_service_pb2_grpc.TraceServiceServicer):
    def __init__(self):
        self.spans, self.resource, self.port = [], {}, 0

    def Export(self, request, context):
        self.headers = dict(context.invocation_metadata())
        (part,) = request.resource_spans
        self.resource = attributes(part.resource)
        self.spans += [span for scope in part.scope_spans for span in scope.spans]
        return trace_service_pb2.ExportTraceServiceResponse()

    def named(self, name):
        return poll(lambda: [span for span in self.spans if span.name == name], f"a span named {name}")


@pytest.fixture
def collector():
    made, server = Collector(), grpc.server(concurrent.futures.ThreadPoolExecutor(1))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(made, server)
    made.port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    yield made
    server.stop(0)


def traced(daemons, port, *flags):
    own = ["--experimental-enable-distributed-tracing", f"--experimental-distributed-tracing-address=localhost:{port}"]
    return daemons(quorate(), "member", flags=[*own, *flags]).start()


def test_a_callers_trace_is_continued_through_a_proxy_with_its_stages(daemons, proxies, collector):
    member = traced(daemons, collector.port, "--experimental-distributed-tracing-instance-id=one")
    proxy = proxies([member.client_url], mode="http").start()
    member.client.put(b"no header", b"")
    for key, flags in ((b"not sampled", "00"), (b"/sampled", "01")):
        with Client(proxy.endpoint, metadata=[("traceparent", f"00-{TRACE}-{PARENT}-{flags}")]) as client:
            client.put(key, b"secret")
    (span,) = collector.named("etcdserverpb.KV/Put")
    assert (span.trace_id.hex(), span.parent_span_id.hex(), span.kind) == (TRACE, PARENT, Span.SPAN_KIND_SERVER)
    expected = {
        "rpc.system": "grpc",
        "rpc.method": "Put",
        "rpc.grpc.status_code": 0,
        "quorate.request": 'key:"/sampled" value_size:6',
    }
    assert expected.items() <= attributes(span).items()
    assert (collector.resource["service.name"], collector.resource["service.instance.id"]) == ("etcd", "one")
    stages = [each for each in collector.spans if each.parent_span_id == span.span_id]
    assert {"queued", "syncing", "applying"} <= {each.name for each in stages} and len(stages) == len(collector.spans) - 1
    assert (stages[0].start_time_unix_nano, stages[-1].end_time_unix_nano) == (span.start_time_unix_nano, span.end_time_unix_nano)
    assert all(one.end_time_unix_nano == other.start_time_unix_nano for one, other in itertools.pairwise(stages))


def test_the_rate_begins_traces_and_errors_are_marked(daemons, collector):
    member = traced(daemons, collector.port, "--experimental-distributed-tracing-sampling-rate=1000000")
    member.client.outcome("KV/Put", b"")
    (span,) = collector.named("etcdserverpb.KV/Put")
    assert not span.parent_span_id and len(span.trace_id) == 16 and len(span.span_id) == 8
    assert (span.status.code, span.status.message) == (Status.STATUS_CODE_ERROR, "etcdserver: key is not provided")


def test_a_password_in_a_peer_url_is_masked_in_the_records_of_a_call(daemons, collector, tmp_path):
    audit = tmp_path / "audit.log"
    flags = ["--experimental-distributed-tracing-sampling-rate=1000000", "--warning-unary-request-duration=1ns"]
    member = traced(daemons, collector.port, *flags, f"--audit-log={audit}")
    # The second has no scheme, and the third is longer than what is kept of a request. No member is added or changed.
    urls = (
        "http://user:secret@127.0.0.1:9/path",
        "user:secret@secret@127.0.0.1",
        f"http://user:{'secret' * 300}@127.0.0.1:9/path",
    )
    with Operator(tmp_path, member.endpoint) as ctl:

        def slow_list():
            for url in urls:
                member.client.outcome("Cluster/MemberAdd", message((1, url)))
                member.client.outcome("Cluster/MemberUpdate", message((1, 1), (2, url)))
            text = ctl("slow", "--limit=256").stdout
            return text.count("MemberUpdate") >= 3 and text

        # The list is rate-limited.
        slow = poll(slow_list, "the calls are listed")
    poll(lambda: len(collector.named("etcdserverpb.Cluster/MemberUpdate")) >= 3, "their spans")
    member.stop()
    for text in (slow, audit.read_text(), str(collector.spans), member.log_text()):
        assert "secret" not in text and "http://xxxxx@127.0.0.1:9/path" in text


def test_a_collector_that_never_answers_delays_nothing_and_the_loss_is_counted(daemons):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        member = traced(daemons, silent.getsockname()[1], "--experimental-distributed-tracing-sampling-rate=1000000")
        member.client.put(b"first", b"")
        silent.settimeout(DEADLINE)
        with silent.accept()[0]:
            member.client.put(b"while the export waits", b"")
    poll(lambda: "failed to export traces" in member.log_text(), member.log_tail)
    poll(
        lambda: "\nquorate_server_dropped_traces_total 0\n" not in web.request(member.client_port, "/metrics").text,
        "dropped traces are counted",
    )
    member.stop()


def test_the_environment_and_the_callers_state_count_and_a_stop_flushes(daemons, collector):
    flags = ["--enable-distributed-tracing", f"--distributed-tracing-address=dns:///localhost:{collector.port}"]
    environment = {
        "OTEL_EXPORTER_OTLP_HEADERS": "Authorization=Basic%20YQ==, malformed, bad name=x",
        "OTEL_RESOURCE_ATTRIBUTES": "team = a%2Cb,service.name=other",
    }
    member = daemons(quorate(), "member", flags=flags, environment=environment).start()
    with Client(member.endpoint, metadata=[("traceparent", f"00-{TRACE}-{PARENT}-01"), ("tracestate", "a=1,b=2")]) as client:
        client.put(b"k", b"v")
    assert member.stop() == 0
    assert collector.named("etcdserverpb.KV/Put")[0].trace_state == "a=1,b=2"
    assert collector.headers["authorization"] == "Basic YQ=="
    assert (collector.resource["team"], collector.resource["service.name"]) == ("a,b", "etcd")
