import Bytes
import Host

/// etcd's simple tokens: 16 random letters, a dot, and an index of the log. Each member remembers those whose entry it has applied.
public struct SimpleTokens: Sendable {
    private struct Holder {
        let user: ByteText
        var lastUse: Instant
    }

    /// Tokens remembered at most. Beyond it those that were used least recently go, and their clients ask for new ones.
    static let limit = 1 << 18

    /// How long a token lasts after its last use.
    private let lifetime: Instant.Span
    /// By the letters alone: releases of etcd differ in which index they append.
    private var holders: [ByteText: Holder] = [:]
    private var sweepDue: Instant?

    public init(lifetime: Instant.Span) { self.lifetime = lifetime }

    public var count: Int { holders.count }

    /// - Parameter letters: the token without dot and index.
    public mutating func issue(_ letters: ByteText, to user: ByteText, now: Instant) {
        sweep(now)
        if holders.count >= Self.limit { forgetHalf() }
        holders[letters] = Holder(user: user, lastUse: now)
    }

    public mutating func end(of user: ByteText) {
        for letters in holders.filter({ $0.value.user == user }).keys { holders[letters] = nil }
    }

    public mutating func endAll() { holders = [:] }

    /// Whose token it is; nil where it is not known, or was not used for too long.
    public mutating func user(of token: SimpleToken, now: Instant) -> ByteText? {
        guard let holder = holders[token.letters] else { return nil }
        guard now - holder.lastUse <= lifetime else {
            holders[token.letters] = nil
            return nil
        }
        holders[token.letters]?.lastUse = now
        return holder.user
    }

    /// Remembers what the log said, in its order.
    public mutating func note(_ events: [TokenEvent], now: Instant) {
        for event in events {
            switch event {
            case .issued(let letters, let user): issue(letters, to: user, now: now)
            case .ended(let user): end(of: user)
            case .allEnded: endAll()
            }
        }
    }

    /// A member that has applied so much of the log cannot know the token yet. The entry that makes a token known is the one after its index.
    public mutating func isAhead(_ token: SimpleToken, of appliedIndex: UInt64, now: Instant) -> Bool {
        token.index >= appliedIndex && user(of: token, now: now) == nil
    }

    /// Forgets from time to time what nobody uses any more.
    private mutating func sweep(_ now: Instant) {
        guard sweepDue.map({ now >= $0 }) ?? true else { return }
        holders = holders.filter { now - $0.value.lastUse <= lifetime }
        sweepDue = now + lifetime
    }

    private mutating func forgetHalf() {
        let uses = holders.values.map(\.lastUse).sorted()
        let middle = uses[uses.count / 2]
        holders = holders.filter { $0.value.lastUse > middle }
    }
}

/// The text of one, taken apart.
public struct SimpleToken: Equatable, Sendable {
    public let letters: ByteText
    /// A member that has applied the log so far knows the token, or it is none.
    public let index: UInt64

    public init?(_ text: UnsafeRawBufferPointer) {
        guard let dot = text.firstIndex(of: UInt8(ascii: ".")), let index = Self.number(text[(dot + 1)...]) else { return nil }
        letters = ByteText(Array(text[..<dot]))
        self.index = index
    }

    /// The index alone, which costs no memory.
    public static func index(of text: UnsafeRawBufferPointer) -> UInt64? {
        text.firstIndex(of: UInt8(ascii: ".")).flatMap { number(text[($0 + 1)...]) }
    }

    private static func number(_ digits: Slice<UnsafeRawBufferPointer>) -> UInt64? {
        guard !digits.isEmpty else { return nil }
        var number: UInt64 = 0
        for digit in digits {
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(digit) else { return nil }
            let (product, isTooLarge) = number.multipliedReportingOverflow(by: 10)
            let (sum, isTooLargeNow) = product.addingReportingOverflow(UInt64(digit - UInt8(ascii: "0")))
            guard !isTooLarge, !isTooLargeNow else { return nil }
            number = sum
        }
        return number
    }

    /// The letters of a new one. `random`: as many independent numbers as there are to be letters.
    public static func letters(_ random: [UInt64]) -> ByteText {
        let alphabet = Array("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)
        return ByteText(random.map { alphabet[Int($0 % UInt64(alphabet.count))] })
    }

    public static let letterCount = 16
}
