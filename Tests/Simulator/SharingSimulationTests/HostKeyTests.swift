import Testing

@Suite struct HostKeyTests {
    /// Only the second of four hosts has seen the keys, and the last one has been removed since.
    private func world(_ keys: [String: Set<String>], seed: UInt64 = 0) -> SharingWorld {
        let world = SharingWorld(size: 4, seed: seed)
        world.run(milliseconds: 5_000)
        world.see(keys, at: world.hosts[1])
        world.run(milliseconds: 5_000)
        world.crash(world.members.removeLast())
        world.run(milliseconds: 2_000)
        return world
    }

    @Test(arguments: 0..<10 as Range<UInt64>) func aRevocationReachesAMemberThatWasDownBeforeItServes(seed: UInt64) {
        let world = world(["4": ["key4"], "m4": ["proxy4"], "3": ["key3"]], seed: seed)
        #expect(world.members.allSatisfy { $0.enforcedKeys.isEmpty }, "seed \(seed)")
        world.crash(world.hosts[2])
        world.revokeHost("m4", at: world.hosts[0])
        world.run(milliseconds: 5_000)
        world.crash(world.hosts[0])
        world.start(world.hosts[0])
        world.run(milliseconds: 5_000)
        world.start(world.hosts[2])
        while !world.hosts[2].isServing { world.run(milliseconds: 1) }
        #expect(world.members.allSatisfy { $0.enforcedKeys == ["key4", "proxy4"] }, "seed \(seed)")
    }

    @Test func keysThatAreInUseStayValid() {
        let world = world(["m4": ["key4", "proxy4", "copied", "key1"], "3": ["key3", "copied"]])
        world.see([:], connectedProxies: ["proxy4"], at: world.hosts[0])
        for label in ["m4", "m3", "3", "unknown"] { world.revokeHost(label, at: world.hosts[0]) }
        world.run(milliseconds: 5_000)
        #expect(world.members.allSatisfy { $0.enforcedKeys == ["key4"] })
    }
}
