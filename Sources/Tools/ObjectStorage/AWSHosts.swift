/// The host names of AWS's services in one region.
struct AWSHosts: Sendable {
    var region: String
    var usesFIPS = false
    var usesDualStack = false

    private typealias Partition = (regionPrefix: String, domain: String, dualStackDomain: String)

    private static let otherPartitions: [Partition] = [
        ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"), ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
        ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"), ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
        ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"), ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
    ]

    private var partition: Partition {
        Self.otherPartitions.first { region.hasPrefix($0.regionPrefix) } ?? ("", "amazonaws.com", "api.aws")
    }

    func s3() throws(ObjectStorageProblem) -> ServiceAddress {
        guard !usesFIPS || !region.hasPrefix("cn-") else {
            throw ObjectStorageProblem(.settings, "use_fips_endpoint", "S3 has no FIPS endpoint in region \(region)")
        }
        let service = (usesFIPS ? "s3-fips" : "s3") + (usesDualStack ? ".dualstack" : "")
        return ServiceAddress(httpsHost: "\(service).\(region).\(partition.domain)")
    }

    var sts: ServiceAddress {
        // GovCloud's ordinary endpoints are its FIPS endpoints.
        let service = usesFIPS && (usesDualStack || !region.hasPrefix("us-gov-")) ? "sts-fips" : "sts"
        return ServiceAddress(httpsHost: "\(service).\(region).\(usesDualStack ? partition.dualStackDomain : partition.domain)")
    }
}
