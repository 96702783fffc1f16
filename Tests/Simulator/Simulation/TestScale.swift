import Glibc

/// Set by `LONG_TESTS=1`. A test that only runs then has the trait `.enabled(if: isLongRun, "long")`.
public let isLongRun: Bool = getenv("LONG_TESTS").map { String(cString: $0) } == "1"

/// How many seeds or inputs a test tries: few in `make test`, and all with `LONG_TESTS=1`.
public func scaled<Value>(_ quick: Value, long: Value) -> Value { isLongRun ? long : quick }

/// The seeds of a test that must pass for any seed. `FIRST_SEED` replaces `first`, so that `make test-all` tries new ones.
public func seeds(_ quick: UInt64, long: UInt64, from first: UInt64 = 1) -> Range<UInt64> {
    let start: UInt64 = getenv("FIRST_SEED").flatMap { UInt64(String(cString: $0)) } ?? first
    return start..<start + scaled(quick, long: long)
}
