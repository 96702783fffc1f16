import Glibc

/// How many seeds or inputs a test tries: few in `make test`, and all with `LONG_TESTS=1`.
public func scaled<Value>(_ quick: Value, long: Value) -> Value {
    getenv("LONG_TESTS").map { String(cString: $0) } == "1" ? long : quick
}
