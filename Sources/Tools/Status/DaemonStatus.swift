import Addresses
import Bytes
import CommandLine

/// What `quorate status` says about one daemon, as text and as JSON.
struct DaemonStatus {
    enum State: String {
        case healthy, learner, unhealthy, disabled, unknown
        case silent = "no_answer"
    }

    let place: StatusCommand.Place
    let state: State
    let detail: String
    let figures: DaemonFigures?

    var text: String {
        let label: String =
            switch state {
            case .healthy: "healthy  "
            case .learner: "learner  "
            case .unhealthy: "UNHEALTHY"
            case .disabled: "disabled "
            case .unknown: "?        "
            case .silent: "no answer"
            }
        return "\(label) \(place.name)  \(detail)"
    }

    func report() {
        let role: String? = figures?.role ?? ["member", "proxy", "backup"].first { place.name.hasPrefix($0 + " ") }
        let common: JSON = .fields([
            "role": role.map(JSON.string), "url": .string("\(place.address)"), "state": .string(state.rawValue),
            "detail": .string(detail),
        ])
        CommandReport.append("daemons", .object((common.object ?? []) + (figures?.json.object ?? [])))
        if detail.contains("WARNING") { CommandReport.addWarning("\(place.name): \(detail)") }
    }
}
