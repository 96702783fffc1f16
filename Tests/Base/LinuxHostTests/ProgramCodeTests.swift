import Testing

@testable import LinuxHost

@Suite struct ProgramCodeTests {
    private func mappings(_ permissions: String = "r-xp", inode: Int = 77, anonymous: Int = 0, relocated: Int = 4) -> [Range<
        UInt
    >] {
        let smaps = """
            1000-2000 r--p 00000000 fe:00 77   /usr/bin/quorate
            Anonymous:             0 kB
            2000-a000 \(permissions) 00001000 fe:00 \(inode)   /usr/bin/quorate (deleted)
            Size:                 32 kB
            Anonymous:             \(anonymous) kB
            VmFlags: rd ex mr mw me
            a000-b000 r--p 00009000 fe:00 77   /usr/bin/quorate
            Anonymous:             \(relocated) kB
            b000-c000 rw-p 0000a000 fe:00 77   /usr/bin/quorate
            Anonymous:             0 kB
            c000-d000 r--p 00000000 fe:01 77   /data/db
            Anonymous:             0 kB
            """
        return ProgramCode.cleanMappings(ofFileAt: 0x2000, smaps: smaps)
    }

    @Test func onlyCodeThatEqualsItsFileIsUnmapped() {
        #expect(mappings() == [0x1000..<0x2000, 0x2000..<0xa000])
        #expect(mappings(anonymous: 4) == [0x1000..<0x2000])
        #expect(mappings("rwxp") == [0x1000..<0x2000])
        #expect(mappings(inode: 0) == [])
        #expect(ProgramCode.cleanMappings(ofFileAt: 0x2000, smaps: "") == [])
    }

    @Test func relocatedDataStaysUnderAnEmulatorThatReportsNoChanges() {
        #expect(mappings(relocated: 0) == [0x1000..<0x2000, 0x2000..<0xa000])
    }
}
