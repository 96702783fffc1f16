import LinuxHost
import Synchronization

extension Array where Element: Sendable {
    /// Uses a thread for each element, so that hosts which are down time out together.
    func concurrentMap<Value: Sendable>(_ transform: @escaping @Sendable (Element) -> Value) -> [Value] {
        let results = Mutex<[Int: Value]>([:])
        let threads: [DaemonThread] = enumerated().compactMap { index, element in
            DaemonThread.attempt("query") {
                let value: Value = transform(element)
                results.withLock { $0[index] = value }
            }
        }
        for thread in threads { thread.join() }
        return enumerated().map { index, element in results.withLock { $0[index] } ?? transform(element) }
    }
}
