import Bytes

/// The samples of a Prometheus page.
public struct MetricsPage {
    /// Name, labels as written, value.
    private let samples: [(name: String, labels: Substring, value: Double)]

    public init(_ text: String) {
        samples = TextLines.lines(text).compactMap { line in
            guard line.first != "#", let space = line.lastIndex(of: " "), let value = Double(line[line.index(after: space)...])
            else {
                return nil
            }
            let series = line[..<space]
            guard let brace = series.firstIndex(of: "{") else { return (String(series), "", value) }
            return (String(series[..<brace]), series[series.index(after: brace)...].dropLast(), value)
        }
    }

    public func value(_ name: String) -> Double? { samples.first { $0.name == name }?.value }

    /// 0 if the sample is missing or out of range.
    public func whole(_ name: String) -> Int64 { value(name).flatMap { Int64(exactly: $0.rounded(.towardZero)) } ?? 0 }

    /// Nil for the metrics of other software, such as etcd.
    public var quorateVersion: String? { values("quorate_build_info", label: "version").first?.label }

    /// The values of one label, with the sample's value.
    public func values(_ name: String, label: String) -> [(label: String, value: Double)] {
        samples.filter { $0.name == name }.compactMap { sample in
            let mark = "\(label)=\""
            guard let start = sample.labels.range(of: mark) else { return nil }
            return (String(sample.labels[start...].prefix { $0 != "\"" }), sample.value)
        }
    }
}

extension Substring {
    /// Where the text after a mark begins.
    fileprivate func range(of mark: String) -> Index? {
        var at = startIndex
        while at < endIndex {
            if self[at...].hasPrefix(mark) { return index(at, offsetBy: mark.count) }
            at = index(after: at)
        }
        return nil
    }
}
