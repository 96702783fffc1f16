import Bytes
import Testing

@testable import CommandLine

@Test(arguments: [
    (0, "0 B"), (9, "9 B"), (999, "999 B"), (1_000, "1.0 kB"), (9_940, "9.9 kB"), (20_480, "20 kB"), (21_500, "22 kB"),
    (999_949, "1000 kB"), (25_000_000, "25 MB"), (2_147_483_648, "2.1 GB"),
])
func sizesAreRoundedAsEtcdsToolsRoundThem(size: Int64, text: String) {
    #expect(ByteSize.decimal(size) == text)
}

private let restore = Command(
    "snapshot restore FILE", "Restore a snapshot.",
    [
        Flag("name", "NAME", "Name, as in etcd 3.5. Default: default."), Flag("data-dir", "DIRECTORY", ""), .walDirectory,
        Flag("skip-hash-check", "Skip it; rarely needed."), Flag("mark-compacted", ""),
        Flag("write-out", letter: "w", "LAYOUT", "a|b"),
    ])

@Test func usageIsSplitIntoNameAndOperands() {
    #expect(restore.path == ["snapshot", "restore"] && restore.operands == "FILE")
    #expect(Command("check v2store a|b", "").path == ["check", "v2store"])
}

@Test func completionShowsTheFirstSentenceOfTheHelp() {
    let script = CompletionShell.fish.script(for: CommandTable("tool", [restore]))
    #expect(script.contains("-l name -r -d 'Name, as in etcd 3.5'\n") && script.contains("-l skip-hash-check -d 'Skip it'\n"))
}

@Test func markdownTablesEscapeBars() {
    #expect(CommandTable("tool", [restore]).manual[0].markdown.contains("| `-w, --write-out LAYOUT` | a\\|b |\n"))
}

@Test func repeatedFlagsAreKeptOrRefused() throws {
    let command = Command("restore", "", [Flag("prefix", "PREFIX", ""), Flag("at", "TIME", "").once])
    let words = try CommandWords(["--prefix=a,b", "--at=1", "--prefix=c", "--at=1"], of: command)
    #expect(words.all("prefix") == ["a,b", "c"] && words.values == ["prefix": "c", "at": "1"])
    #expect(throws: CommandFailure.usage("--at may be given only once, but got \"1\" and \"2\"")) {
        try CommandWords(["--at=1", "--at=2"], of: command)
    }
}

@Test func aRenamedFlagHasOneValueUnderBothNames() throws {
    let command = Command("restore", "", [Flag("to", "URL", "").once.renamed("from")])
    #expect(try CommandWords(["--from", "a"], of: command) == CommandWords(["--to=a"], of: command))
    #expect(throws: CommandFailure.usage("--from or --to may be given only once, but got \"a\" and \"b\"")) {
        try CommandWords(["--from=a", "--to=b"], of: command)
    }
}

@Test func helpShowsExamplesThenOwnFlagsThenSharedOnes() {
    let shared = [Flag("user", "NAME", "Who.")].shared(in: FlagGroup("Login flags", "", describedBy: "tool options"))
    let get = Command(
        "get", String(repeating: "word ", count: 16), shared + [Flag("prefix", "All.")], examples: ["Read all": "--prefix"])
    let table = CommandTable("tool", [get, Command("options", "List.", shared)]).invoked(as: "other")
    #expect(
        table.help(["get"]) == """
            usage: other get [flags]

              word word word word word word word word word word word word word word word
              word

            Examples:
              # Read all
              other get --prefix

            Flags:
              --prefix
                  All.

            Login flags (see other options --help):
              --user

            """)
    #expect(table.help(["options"]).hasSuffix("Login flags:\n  --user NAME\n      Who.\n"))
}

@Test func flagsStandAnywhereAmongTheWords() throws {
    let words = try CommandWords(
        ["file", "--name=a", "--wal-dir", "w", "--skip-hash-check", "--mark-compacted=false", "other"], of: restore)
    #expect(words.others == ["file", "other"] && words.values == ["name": "a", "wal-dir": "w"])
    #expect(words.isOn("skip-hash-check") && words.truth("mark-compacted") == false)
    #expect(try CommandWords(["-w", "json"], of: restore).values == ["write-out": "json"])
    for (arguments, text) in [
        (["--other"], "unknown flag: --other"), (["--name"], "flag needs an argument: --name"),
        (["--data-dri", "x"], "unknown flag: --data-dri (did you mean --data-dir?)"),
        (
            ["--mark-compacted=perhaps"],
            "invalid argument \"perhaps\" for \"--mark-compacted\" flag: strconv.ParseBool: parsing \"perhaps\": invalid syntax"
        ),
    ] {
        #expect(throws: CommandFailure.usage(text)) {
            _ = try CommandWords(arguments, of: restore)
        }
    }
}
