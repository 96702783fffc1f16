/// Receives the entries of one top-level bucket, in key order, while the tree is validated. A file that is larger than memory is
/// thus read from the disk only once.
public protocol BucketVisitor: AnyObject {
    var bucketName: [UInt8] { get }
    /// The pointers borrow the file's pages, and are valid only during the call.
    func visit(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)
}
