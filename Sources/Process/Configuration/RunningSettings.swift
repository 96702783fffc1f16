import CommandLine
import Synchronization

/// The settings that a daemon runs with: those of its start, and what reloads have changed.
public final class RunningSettings<Root: ConfigurationRoot>: Sendable {
    private let configuration: Mutex<Root>

    public init(_ configuration: Root) { self.configuration = Mutex(configuration) }

    public var current: Root { configuration.withLock { $0 } }

    /// Takes the reloadable settings, and returns the names of the changed ones that need a restart.
    public func reload(from fresh: Root) -> [String] {
        configuration.withLock { current in
            for setting in Root.table.differences(current, fresh) where setting.traits.timing == .reload {
                try? setting.target.write(&current, setting.target.read(fresh))
            }
        }
        return pending(in: fresh).restart
    }

    public func pending(in fresh: Root) -> PendingSettings {
        let current: Root = current
        let changed: [SettingOf<Root>] = Root.table.differences(current, fresh).filter { setting in
            setting.effect == .supported && setting.target.readMeaning.map { $0(current) != $0(fresh) } != false
        }
        return PendingSettings(changed.map { ($0.name, $0.traits.timing) })
    }
}
