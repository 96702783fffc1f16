import CommandLine
import DataFiles
import LinuxHost
import PageStore

/// `quorate pagefile check|pages|stats|dump FILE [PAGE]`: looks at a page file that nobody else has open.
public enum PageFileCommand {
    private static let usualPath: String = "/var/lib/quorate/member/member/snap/db"

    public static let commands: [Command] = [
        command(
            "check FILE", "Check the integrity of a page file (member/snap/db) that is not in use.",
            ["Check a stopped member's file": usualPath]
        ) { transaction, _ in
            let report = try transaction.check()
            print(report)
            return report.isSound ? 0 : 1
        },
        command("pages FILE", "List the pages of a page file.", ["List the pages of a stopped member": usualPath]) {
            transaction, _ in
            print(PageList.heading)
            var pages = try PageList(transaction)
            while let page = try pages.nextPage() { print(page) }
            return 0
        },
        command("stats FILE", "Show the size of each bucket in a page file.", ["See what takes the space": usualPath]) {
            transaction, _ in
            for bucket in try transaction.statistics() { print(bucket) }
            return 0
        },
        command("dump FILE PAGE", "Show one page.", ["Show the first meta page": usualPath + " 0"]) { transaction, operands in
            guard let page = PageID(operands[1]) else { return fail("quorate: invalid page number \"\(operands[1])\"\n", 2) }
            print(try transaction.dump(page: page))
            return 0
        },
    ]

    private static func command(
        _ usage: String, _ summary: String, _ examples: Command.Examples,
        run: @escaping @Sendable (ReadTransaction, [String]) throws -> Int32
    ) -> Command {
        Command("pagefile " + usage, summary, examples: examples) { call in
            guard call.arguments.count == call.command.operands.split(separator: " ").count else { return call.failUsage() }
            do {
                return try run(PageFile.openReadOnly(call.arguments[0], on: LinuxDisk()).beginRead(), call.arguments)
            } catch { return fail("quorate: \(error)\n", 1) }
        }
    }
}
