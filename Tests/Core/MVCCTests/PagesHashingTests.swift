import MVCC
import StoreTestKit
import Testing

@Suite struct PagesHashingTests {
    @Test(arguments: [1, 100, 5_000]) func stepsOfAnySizeGiveTheSameHash(bytes: Int) throws {
        let data = try TestStore()
        for number in 0..<300 {
            data.write(.put("key\(number)", String(repeating: "v", count: number)))
            data.store.put(.lease, key: [UInt8(number % 200)], value: [1, 2, 3])
        }
        try data.commit()
        var (whole, stepped) = (PagesHashing(data.view), PagesHashing(data.view))
        var steps = 1
        var hash = try stepped.step(bytes: bytes)
        while hash == nil {
            steps += 1
            hash = try stepped.step(bytes: bytes)
        }
        #expect(try hash == whole.finish())
        #expect(steps > 5)
    }
}
