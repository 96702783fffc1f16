/// Why a recovery or a restore cannot go on.
public struct RebuildError: Error, Equatable, Sendable, CustomStringConvertible {
    public let description: String
    /// The cause may end by itself within seconds.
    public let isTemporary: Bool

    public init(_ description: String, isTemporary: Bool = false) {
        self.description = description
        self.isTemporary = isTemporary
    }
}
