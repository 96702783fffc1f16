import Configuration
import Daemon
import MemberControl
import NIOCore
import Synchronization
import Telemetry

/// Publishes the member's ``DiskReserve``, and keeps its log files out of the last of it.
final class DiskWatch: Sendable {
    private let configuration: MemberConfiguration
    private let log: Log
    private let free: GaugeFamily
    private let reserved: GaugeFamily
    private let reminders: LinePace = LinePace(every: .seconds(3_600))
    private let measured: Mutex<[MemberSummary.Volume]> = Mutex([])

    init(_ configuration: MemberConfiguration, _ registry: MetricsRegistry, _ log: Log) {
        (self.configuration, self.log) = (configuration, log)
        free = registry.gauges(
            "quorate_server_disk_free_bytes", "Free space on the file system of the data, and of a separate WAL.",
            labels: ["volume"])
        reserved = registry.gauges(
            "quorate_server_disk_reserved_bytes", "How much of that space the member may still need.", labels: ["volume"])
    }

    var volumes: [MemberSummary.Volume] { measured.withLock { $0 } }

    /// The timer ends with the event loop.
    func start(_ member: MemberThread, on eventLoop: any EventLoop) {
        check()
        // Not at the same moment as the heap is trimmed, which would start a second background thread.
        eventLoop.scheduleRepeatedAsyncTask(initialDelay: .milliseconds(2_500), delay: .seconds(5)) { _ in
            member.background(on: eventLoop, self.check)
        }
    }

    @Sendable private func check() {
        let volumes: [DiskReserve.Volume] = DiskReserve(configuration).volumes
        for (name, volume) in zip(["data", "wal"], volumes) {
            free.labelled(name).set(volume.free)
            reserved.labelled(name).set(volume.needed)
        }
        measured.withLock { $0 = zip(["data", "wal"], volumes).map { .init(name: $0, free: $1.free, needed: $1.needed) } }
        let full: [DiskReserve.Volume] = volumes.filter { $0.free < $0.minimum }
        if let volume = full.first, reminders.next() != nil {
            log.warn(
                "the disk is nearly full; log files on it get no more lines",
                ["path": .string(volume.path), "free-bytes": .int(volume.free), "reserved-bytes": .int(volume.needed)])
        }
        LogSpace.stop(on: full.map(\.device))
    }
}
