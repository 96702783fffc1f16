// quorate-fuzz                            lists the targets
// quorate-fuzz TARGET --seeds DIRECTORY   writes a target's seeds
// quorate-fuzz TARGET ARGUMENT...         runs libFuzzer with these arguments
import CLibFuzzer
import Glibc
import Host
import LinuxHost

/// libFuzzer's callbacks take no context. It calls them on the main thread only.
enum Selected {
    nonisolated(unsafe) static var target: (any FuzzTarget)?
}

@_cdecl("LLVMFuzzerCustomMutator")
public func mutate(_ data: UnsafeMutablePointer<UInt8>, size: Int, capacity: Int, seed: UInt32) -> Int {
    var random = SeededRandom(seed: UInt64(seed))
    guard let window = Selected.target?.mutationWindow(in: UnsafeRawBufferPointer(start: data, count: size), using: &random)
    else {
        return LLVMFuzzerMutate(data, size, capacity)
    }
    _ = LLVMFuzzerMutate(data + window.lowerBound, window.count, window.count)
    return size
}

/// LeakSanitizer does not follow the tagged pointers of Swift's enums, so it misses what some static constants hold.
@_cdecl("__lsan_default_suppressions")
public func leakSuppressions() -> UnsafePointer<UInt8> { ("leak:once_slow" as StaticString).utf8Start }

func writeSeeds(of target: any FuzzTarget, to directory: String) throws {
    let disk = LinuxDisk()
    try disk.createDirectory(directory, permissions: 0o755)
    for (number, seed) in try target.seeds().enumerated() {
        try disk.replaceContents(of: "\(directory)/seed-\(number)", with: seed)
    }
}

func main(_ arguments: [String]) throws -> Int32 {
    guard arguments.count > 1 else {
        for target in FuzzTargetName.allCases { print(target.rawValue) }
        return 0
    }
    guard let name = FuzzTargetName(rawValue: arguments[1]) else {
        print("unknown target \(arguments[1]); the targets are", FuzzTargetName.allCases.map(\.rawValue).joined(separator: " "))
        return 2
    }
    let target = try name.makeTarget()
    if arguments.count == 4, arguments[2] == "--seeds" {
        try writeSeeds(of: target, to: arguments[3])
        return 0
    }
    Selected.target = target
    let words = [arguments[0], "-max_len=\(target.maximumLength)"] + arguments[2...]
    var count = Int32(words.count)
    var pointers = words.map { strdup($0) } + [nil]
    return pointers.withUnsafeMutableBufferPointer { buffer in
        var vector = buffer.baseAddress
        return LLVMFuzzerRunDriver(&count, &vector) { data, size in
            try? Selected.target?.run(Array(UnsafeBufferPointer(start: data, count: size)))
            return 0
        }
    }
}

exit(try main(CommandLine.arguments))
