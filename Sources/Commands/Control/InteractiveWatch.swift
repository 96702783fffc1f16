import EtcdAPI
import EtcdClient
import LinuxHost
import Synchronization

/// `watch -i`: watches are begun and progress is asked for by lines on standard input, all on one stream.
struct InteractiveWatch {
    private let run: Invocation
    private let stream: MessageStream

    init(_ run: Invocation) throws(CommandFailure) {
        self.run = run
        let client = try run.cluster()
        // The stream goes to the endpoint that answered last.
        if client.endpoints.count > 1 { _ = try? client.ask(StatusRequest()) }
        do throws(ClientFailure) { stream = try client.stream(.watch) } catch { throw CommandFailure(error) }
    }

    /// The commands of the watches, in the order in which they were asked for: members number them so.
    private final class Commands: Sendable {
        let list = Mutex<[[String]]>([])
    }

    func go() throws(CommandFailure) {
        let commands = Commands()
        Self.read(stream, commands)
        while true {
            let batch = stream.next()
            for message in batch.messages {
                guard let response = try? WatchResponse(decoding: message) else {
                    throw CommandFailure("\(stream.endpoint): a watch response that cannot be read")
                }
                if response.created, !response.canceled { continue }
                let command = commands.list.withLock {
                    $0.indices.contains(Int(response.watchId)) ? $0[Int(response.watchId)] : []
                }
                try WatchAnswer.show(response, run, command: command)
            }
            guard let end = batch.end else { continue }
            if let failure = stream.failure(end) { throw CommandFailure(failure) }
            return
        }
    }

    /// Reads lines on a thread of its own, as answers come meanwhile.
    private static func read(_ stream: MessageStream, _ commands: Commands) {
        _ = DaemonThread.start("input") {
            while let line = readLine() {
                do throws(CommandFailure) {
                    let words = try TransactionText.words(line)
                    switch words.first {
                    case "watch":
                        let parsed = try CommandWords(Array(words.dropFirst()), of: "ctl watch")
                        let subject = try WatchSubject(parsed, ControlOptions(parsed))
                        commands.list.withLock { $0.append(subject.command) }
                        stream.send(WatchRequest(requestUnion: .createRequest(subject.request)))
                    case "progress": stream.send(WatchRequest(requestUnion: .progressRequest(WatchProgressRequest())))
                    default: _ = fail("Invalid command \(line) (watch and progress supported)\n", 1)
                    }
                } catch { _ = fail("Invalid command \(line) (\(error))\n", 1) }
            }
            stream.finishSending()
        }
    }
}
