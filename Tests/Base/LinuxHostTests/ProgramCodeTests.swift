import Testing

@testable import LinuxHost

@Suite struct ProgramCodeTests {
    private func mapping(_ permissions: String = "r-xp", inode: Int = 77, anonymous: Int = 0) -> Range<UInt>? {
        let smaps = """
            1000-2000 r--p 00000000 fe:00 77   /usr/bin/quorate
            Anonymous:             0 kB
            2000-a000 \(permissions) 00001000 fe:00 \(inode)   /usr/bin/quorate (deleted)
            Size:                 32 kB
            Anonymous:             \(anonymous) kB
            VmFlags: rd ex mr mw me
            a000-b000 rw-p 00009000 fe:00 77   /usr/bin/quorate
            Anonymous:             4 kB
            """
        return ProgramCode.cleanMapping(containing: 0x2000, smaps: smaps)
    }

    @Test func onlyCodeThatEqualsItsFileIsUnmapped() {
        #expect(mapping() == 0x2000..<0xa000)
        #expect(mapping(anonymous: 4) == nil)
        #expect(mapping(inode: 0) == nil)
        #expect(mapping("rwxp") == nil)
        #expect(ProgramCode.cleanMapping(containing: 0x2000, smaps: "") == nil)
    }
}
