import NIOCore

/// Holds back `channelActive` until a probe has shown the cluster at the connection's address. It then leaves the pipeline.
final class IdentityGate: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = NIOAny

    private let onActive: (IdentityGate) -> Void
    private let onInactive: (IdentityGate) -> Void
    private var context: ChannelHandlerContext?

    init(onActive: @escaping (IdentityGate) -> Void, onInactive: @escaping (IdentityGate) -> Void) {
        self.onActive = onActive
        self.onInactive = onInactive
    }

    func channelActive(context: ChannelHandlerContext) {
        self.context = context
        onActive(self)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        onInactive(self)
        context.fireChannelInactive()
    }

    func identified(isAdmitted: Bool) {
        guard let context = context.take() else { return }
        guard isAdmitted else { return context.close(promise: nil) }
        context.fireChannelActive()
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
