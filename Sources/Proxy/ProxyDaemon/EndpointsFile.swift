import Addresses
import Balancing
import Discovery
import LinuxHost
import Synchronization

/// A file that names the endpoints (``EndpointList``). It is looked at once a second.
final class EndpointsFile: Sendable {
    private let path: String
    private let scheme: EndpointAddress.Scheme
    private let looks = Mutex(Looks())

    private typealias Content = Result<[UInt8], Problem>

    private struct Looks {
        /// What the endpoints, or the last complaint, are from.
        var told: Content?
        var last: Content?
    }

    struct Problem: Error, Equatable, CustomStringConvertible {
        let description: String
        var mayPass: Bool = false
    }

    init(_ path: String, defaultScheme: EndpointAddress.Scheme) {
        self.path = path
        scheme = defaultScheme
    }

    /// The endpoints, or why there are none.
    func read() throws(Problem) -> [Seed] {
        let bytes = try content()
        looks.withLock { $0.told = .success(bytes) }
        return try parse(bytes)
    }

    /// The endpoints if the file is not what it was when they were last told. Only what two looks have found counts: an editor may be in
    /// the middle of writing it. A problem is told once, not each time.
    func changed() throws(Problem) -> [Seed]? {
        let now: Content
        do throws(Problem) { now = .success(try content()) } catch { now = .failure(error) }
        let isNew = looks.withLock { looks in
            defer { looks.last = now }
            guard looks.last == now, looks.told != now else { return false }
            looks.told = now
            return true
        }
        return isNew ? try parse(try now.get()) : nil
    }

    private func parse(_ bytes: [UInt8]) throws(Problem) -> [Seed] {
        do throws(EndpointList.Problem) {
            return try EndpointList.read(bytes, defaultScheme: scheme).map { Seed($0) }
        } catch {
            throw Problem(description: error.line.map { "\(path):\($0): \(error.reason)" } ?? "\(path): \(error.reason)")
        }
    }

    private func content() throws(Problem) -> [UInt8] {
        do { return try SmallFile.contents(path) } catch {
            throw Problem(description: "\(path): \(error.reason)", mayPass: LateFiles.mayAppear(after: error))
        }
    }
}
