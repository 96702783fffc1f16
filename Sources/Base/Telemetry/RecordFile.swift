/// A file of lines that the caller formats, with the log's queue and rotation. A writer never waits: see ``LogOutput``.
public struct RecordFile: Sendable {
    public enum Event: Sendable {
        /// The file had been renamed or deleted.
        case reopened
        case failed(String)
        /// A line is lost, after a failure or because the queue is full.
        case dropped
    }

    private let output: LogOutput

    /// - Parameters:
    ///   - path: or `stdout` or `stderr`.
    ///   - report: is called on any thread, and must not write to this file.
    ///   - droppedLine: the line that stands for so many lost ones.
    public init(
        path: String, rotation: LogFileRotation?, queueBytes: Int, report: @escaping @Sendable (Event) -> Void,
        droppedLine: @escaping @Sendable (UInt64) -> [UInt8]
    ) throws(LogProblem) {
        let destination: RecordDestination = try RecordDestination(path: path, rotation: rotation, report: report)
        output = try LogOutput(destination, capacity: queueBytes, onDrop: { report(.dropped) }, droppedLine: droppedLine)
    }

    /// - Parameter line: with its newline.
    public func write(_ line: [UInt8]) { output.enqueue(line, .info) }

    /// Accepts no more lines, and waits up to `limit` for those that are queued.
    /// - Parameter successor: marks the lost lines that this file could not.
    public func close(within limit: Duration, successor: RecordFile?) {
        output.close()
        _ = output.flush(within: limit)
        if let successor { output.moveDropped(to: successor.output) }
    }
}
