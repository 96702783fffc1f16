import Addresses
import Bytes
import HTTP
import TLS

extension LocalPages {
    /// Why a member's `/health` fails, or nil if it succeeds. It needs no login, and unlike `/readyz` and the metrics it reports
    /// alarms in every release of etcd.
    public func healthFailure(_ address: EndpointAddress, _ security: TLSClientSettings) -> String? {
        switch get(address, "/health", security) {
        case .failure(let problem): return problem.reason
        case .success(let response):
            guard response.status != 200 else { return nil }
            let reason: String = (try? JSON(parsing: response.text))?["reason"]?.string ?? ""
            return reason.isEmpty ? "HTTP status \(response.status)" : reason
        }
    }
}
