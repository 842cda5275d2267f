"""Moves one large replica across the WAN under load, and compares its rate with a plain TLS stream."""
import os
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import cluster
from report import Report
from workload import VALUE_BYTES, Workload, latency, timed

RTT_MS = cluster.round_trip_ms("eu-west-1", "ap-southeast-1")  # From the leader to the new replica.
STREAM_S = 5
BASELINE_S = 10
SNAPSHOTS_SENT = "domicile_snapshots_started_total", 'direction="out"'


def send_stream(port: int, context: ssl.SSLContext) -> None:
    block = os.urandom(1 << 20)
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 60)) as stream:
        end = cluster.now() + STREAM_S
        while cluster.now() < end:
            stream.sendall(block)
        stream.unwrap()


def tls_rate(node: cluster.Node) -> float:
    """Bytes per second of one TLS connection through the same proxy, from its first byte to its last."""
    certs = node.directory / "certs"
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    server.load_cert_chain(certs / "node.crt", certs / "node.key")
    client.check_hostname = False
    client.load_verify_locations(certs / "cas.pem")
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
        listener.settimeout(60)
        port = int(cluster.proxy(f"link stream {RTT_MS * 1000 // 2}").split()[2])
        cluster.proxy(f"target stream {listener.getsockname()[1]}")
        sender = pool.submit(send_stream, port, client)
        with server.wrap_socket(listener.accept()[0], server_side=True) as stream:
            buffer = bytearray(1 << 16)
            total = stream.recv_into(buffer)
            start = cluster.now()
            while size := stream.recv_into(buffer):
                total += size
            seconds = cluster.now() - start
            stream.unwrap()
        sender.result()
    return total / seconds


def snapshots_sent() -> int | None:
    counts = [node.metric(*SNAPSHOTS_SENT) for node in cluster.nodes()]
    return None if None in counts else int(sum(count or 0 for count in counts))


def run(report: Report, workload: Workload) -> None:
    size = workload.keys * VALUE_BYTES
    report.heading(f"join: a {size / 1e9:.2f} GB replica at {RTT_MS} ms, {workload.rate:,} operations/s")
    old, spare = cluster.Node("ap-southeast-1-n1"), cluster.Node("ap-southeast-1-n2")
    cluster.proxy("delay off")
    cluster.domctl("autopilot", "pause")
    cluster.drain(cluster.nodes("-n2"))
    cluster.merge_shards("source", range(8))
    cluster.domctl("node", "undrain", spare.place)
    workload.preload(report)
    cluster.enable_delays()
    shard, = cluster.shards("source")

    with workload.running():
        with timed("TLS stream"):
            stream_rate = tls_rate(spare)
        workload.idle(2)
        baseline = workload.idle(BASELINE_S)
        sent_before = snapshots_sent()
        with timed("replica move") as move:
            cluster.place_replica(shard, old, spare)

    sent_after = snapshots_sent()
    sent = None if sent_before is None or sent_after is None else sent_after - sent_before
    report.target("snapshots sent", "no metric" if sent is None else str(sent), "1", sent == 1)
    received = spare.metric("domicile_peer_bytes_total", 'direction="in"') or 0
    report.figure("bytes received by the new node", f"{received / 1e9:.2f} GB")
    rate = size / move.seconds
    report.figure("plain TLS stream", f"{stream_rate / 1e6:.1f} MB/s")
    report.figure("values over the whole operation", f"{rate / 1e6:.1f} MB/s, {move.seconds:.1f} s")
    report.target("  relative to the stream", f"{rate / stream_rate:.2f}x", ">= 0.5x", rate >= stream_rate / 2)
    before, during = (latency(workload.during(interval), 0.99) for interval in (baseline, move))
    report.figure("p99 before, during", f"{before * 1000:.0f} ms, {during * 1000:.0f} ms")
    report.target("  relative to before", f"{during / before:.2f}x", "<= 2x", during <= 2 * before)
    report.figure("longest stall", f"{latency(workload.during(move), 1):.2f} s")
    workload.report_failures(report)
    cluster.proxy("delay off")
    cluster.lead_from(shard, spare)
    workload.verify(report)
