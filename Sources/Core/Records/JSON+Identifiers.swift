import Bytes

extension JSON {
    public static func id(_ id: UInt64) -> JSON { .string(MemberIdentity.text(id)) }
    public static func ids(_ ids: [UInt64]) -> JSON { .array(ids.map(id)) }
    public static func member(_ member: MemberRecord) -> JSON { (try? JSON(parsing: member.json)) ?? .null }

    public var id: UInt64? { string.flatMap(MemberIdentity.parse) }
    public var ids: [UInt64]? { list(\.id) }
    public var member: MemberRecord? { object == nil ? nil : try? MemberRecord(decodingJSON: bytes()) }

    /// nil unless this is an array whose elements all convert.
    public func list<Element>(_ convert: (JSON) -> Element?) -> [Element]? {
        guard let array else { return nil }
        let elements: [Element] = array.compactMap(convert)
        return elements.count == array.count ? elements : nil
    }
}
