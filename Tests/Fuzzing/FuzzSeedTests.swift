import Testing

/// Keeps the targets of `make fuzz` working: a seed that is rejected would leave the fuzzer at a parser's first check.
@Suite struct FuzzSeedTests {
    @Test(arguments: FuzzTargetName.allCases)
    func seedsAreAccepted(name: FuzzTargetName) throws {
        let target = try name.makeTarget()
        let seeds = try target.seeds()
        #expect(!seeds.isEmpty)
        for (number, seed) in seeds.enumerated() {
            #expect(seed.count <= target.maximumLength, "seed \(number)")
            #expect(throws: Never.self, "seed \(number)") { try target.run(seed) }
        }
    }
}
