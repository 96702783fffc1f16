import Configuration
import Glibc
import HTTP

/// Lets a command that has changed the configuration cause a reload, with or without systemd. Only the status socket serves it.
final class ReloadPage: HTTPRouter {
    private let otherPages: any HTTPRouter

    init(before otherPages: any HTTPRouter) { self.otherPages = otherPages }

    func respond(to exchange: HTTPExchange) {
        guard exchange.request.method == "POST", exchange.request.path == ProxyConfiguration.reloadPath else {
            return otherPages.respond(to: exchange)
        }
        kill(getpid(), SIGHUP)
        exchange.respond(status: 202)
    }
}
