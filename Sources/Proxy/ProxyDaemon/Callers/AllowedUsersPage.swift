import Bytes
import Configuration
import Glibc
import HTTP

/// Returns the list that is in effect. A POST also causes a reload, with or without systemd. Only the status socket serves it.
final class AllowedUsersPage: HTTPRouter {
    private let settings: RunningSettings<ProxyConfiguration>
    private let otherPages: any HTTPRouter

    init(_ settings: RunningSettings<ProxyConfiguration>, before otherPages: any HTTPRouter) {
        self.settings = settings
        self.otherPages = otherPages
    }

    func respond(to exchange: HTTPExchange) {
        guard exchange.request.path == ProxyConfiguration.allowedUsersPath else { return otherPages.respond(to: exchange) }
        if exchange.request.method == "POST" { kill(getpid(), SIGHUP) }
        let list: JSON = .array(settings.current.allowedUsers.map(JSON.string))
        exchange.respond(status: 200, fields: [HTTPField("content-type", "application/json")], body: list.bytes())
    }
}
