/// A table for a terminal. The framed styles are those of etcd's tools: headers centred, cells at the right.
public struct TextTable: Equatable {
    public enum Style: Sendable {
        /// Frames of `+---+`, by releases up to 3.6, which also break cells of more than 30 columns between words.
        case ascii
        /// Frames of `┌───┐`, since 3.7.
        case boxed
        /// No frame, and one line for each row, with the cells at the left.
        case plain
    }

    /// As they are shown.
    public let headers: [String]
    public let rows: [[String]]
    let style: Style

    public init(headers: [String], rows: [[String]], style: Style) {
        (self.headers, self.rows, self.style) = (headers, rows, style)
    }

    /// The lines of each cell, and how many columns of a terminal each column of the table takes.
    private var arrangement: (rows: [[[String]]], widths: [Int]) {
        let rows = rows.map { $0.map(lines) }
        var widths = headers.map(measure)
        for (row, cells) in zip(rows, self.rows) {
            for (column, lines) in row.enumerated() where column < widths.count {
                // A cell that was broken is as wide as it may be, not as its lines are.
                let least = style == .ascii ? min(Self.widestCell, Self.width(cells[column])) : 0
                widths[column] = max(widths[column], least, lines.map(measure).max() ?? 0)
            }
        }
        return (rows, widths)
    }

    private func lines(of cell: String) -> [String] {
        switch style {
        case .ascii: Self.broken(cell)
        case .boxed: cell.split(separator: "\n").map(String.init)
        case .plain: [cell]
        }
    }

    private func measure(_ text: String) -> Int { style == .plain ? text.count : Self.width(text) }

    /// Of a whole line, frames included.
    var width: Int { arrangement.widths.reduce(1) { $0 + $1 + 3 } }

    /// Every line ends with a newline.
    public var text: String {
        let (rows, widths) = arrangement
        guard let frame = Frame(of: style) else { return ([headers] + self.rows).map { plainLine($0, widths) }.joined() }
        var text = frame.rule(frame.top, widths) + frame.line(zip(headers, widths).map { Self.centred($0, $1) })
        text += frame.rule(frame.middle, widths)
        for row in rows {
            for index in 0..<max(1, row.map(\.count).max() ?? 0) {
                text += frame.line(
                    widths.enumerated().map { column, width in
                        let lines = column < row.count ? row[column] : []
                        let cell = index < lines.count ? lines[index] : ""
                        return Self.blanks(width - Self.width(cell)) + cell
                    })
            }
        }
        return text + frame.rule(frame.bottom, widths)
    }

    private func plainLine(_ cells: [String], _ widths: [Int]) -> String {
        var line: String = zip(cells, widths).map { $0 + Self.blanks($1 - measure($0)) }.joined(separator: "  ")
        while line.hasSuffix(" ") { line.removeLast() }
        return line + "\n"
    }

    private struct Frame {
        let upright: String
        let dash: String
        /// Left corner, crossing and right corner.
        let top: [String]
        let middle: [String]
        let bottom: [String]

        init?(of style: Style) {
            switch style {
            case .plain: return nil
            case .ascii: (upright, dash, top, middle, bottom) = ("|", "-", ["+", "+", "+"], ["+", "+", "+"], ["+", "+", "+"])
            case .boxed: (upright, dash, top, middle, bottom) = ("│", "─", ["┌", "┬", "┐"], ["├", "┼", "┤"], ["└", "┴", "┘"])
            }
        }

        func rule(_ corners: [String], _ widths: [Int]) -> String {
            let parts = widths.map { String(repeating: dash, count: $0 + 2) }
            return corners[0] + parts.joined(separator: corners[1]) + corners[2] + "\n"
        }

        func line(_ cells: [String]) -> String {
            upright + " " + cells.joined(separator: " \(upright) ") + " " + upright + "\n"
        }
    }

    private static func blanks(_ count: Int) -> String { String(repeating: " ", count: max(0, count)) }

    private static func centred(_ text: String, _ width: Int) -> String {
        let gap = max(0, width - Self.width(text))
        return blanks(gap / 2) + text + blanks(gap - gap / 2)
    }

    /// Columns of a terminal that a text takes: East Asian characters and pictures take two, marks upon letters none.
    static func width(_ text: String) -> Int {
        text.unicodeScalars.reduce(0) { sum, scalar in
            switch scalar.value {
            case 0x20..<0x7f: sum + 1
            case 0x1100...0x115f, 0x2e80...0x303e, 0x3041...0xa4cf, 0xac00...0xd7a3, 0xf900...0xfaff, 0xfe30...0xfe6f,
                0xff01...0xff60, 0xffe0...0xffe6, 0x1f300...0x1f64f, 0x1f900...0x1f9ff, 0x20000...0x3fffd:
                sum + 2
            default: scalar.properties.generalCategory == .nonspacingMark ? sum : sum + 1
            }
        }
    }

    // MARK: lines of a cell

    private static let widestCell = 30
    /// What a line that is too long costs beside the square of what it lacks or has too much.
    private static let penalty = 100_000

    /// The cell's words in lines of at most 30 columns, or as long as the longest word; of all ways the one with the most even lines.
    public static func broken(_ cell: String) -> [String] {
        let words = cell.split(omittingEmptySubsequences: false) { $0 == " " || $0 == "\n" }.map(String.init)
        let widths = words.map { width($0) }
        let limit = max(min(widestCell, width(cell)), widths.max() ?? 0)
        // From the last word to the first: the least cost of all lines from there on, and where the second of them begins.
        var best = [(cost: Int, next: Int)](repeating: (0, words.count), count: words.count + 1)
        var rest = -1
        for first in words.indices.reversed() {
            rest += widths[first] + 1
            // Nothing is lost at the end of the last line.
            if rest <= limit { continue }
            best[first] = (.max, words.count)
            var length = -1
            for next in first + 1..<max(first + 1, words.count) {
                length += widths[next - 1] + 1
                let own = (limit - length) * (limit - length) + (length > limit ? penalty : 0)
                if own >= best[first].cost, length > limit { break }
                if own + best[next].cost < best[first].cost { best[first] = (own + best[next].cost, next) }
            }
        }
        var lines: [String] = []
        var first = 0
        while first < words.count {
            lines.append(words[first..<best[first].next].joined(separator: " "))
            first = best[first].next
        }
        return lines
    }
}
