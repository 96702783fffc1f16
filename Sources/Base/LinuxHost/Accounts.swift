import Glibc

/// The host's user database. A lookup blocks, and may take long if a directory server is down.
public enum Accounts {
    public static func id(of name: String) -> UInt32? { find({ getpwnam_r(name, $0, $1, $2, $3) })?.id }

    public static func name(of id: UInt32) -> String? { find({ getpwuid_r(id, $0, $1, $2, $3) })?.name }

    // These calls take pointers. The entry's name lies in the buffer, and is copied before that is released.
    private static func find(
        _ call: (
            UnsafeMutablePointer<passwd>, UnsafeMutablePointer<CChar>, Int, UnsafeMutablePointer<UnsafeMutablePointer<passwd>?>
        )
            -> CInt
    ) -> (name: String, id: UInt32)? {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16 << 10) { buffer in
            var entry = passwd()
            var found: UnsafeMutablePointer<passwd>?
            guard let start = buffer.baseAddress, call(&entry, start, buffer.count, &found) == 0, found != nil else { return nil }
            return (String(cString: entry.pw_name), entry.pw_uid)
        }
    }
}
