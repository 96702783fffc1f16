import Testing

@testable import CommandLine

@Suite struct TextTableTests {
    private let headers = ["ID", "STATUS", "NAME"]
    private let rows = [["5dc85e101727a928", "unstarted", ""], ["77208385e7d56468", "started", "m1"]]

    @Test func framesOfEveryRelease() {
        #expect(
            TextTable(headers: headers, rows: rows, style: .ascii).text == """
                +------------------+-----------+------+
                |        ID        |  STATUS   | NAME |
                +------------------+-----------+------+
                | 5dc85e101727a928 | unstarted |      |
                | 77208385e7d56468 |   started |   m1 |
                +------------------+-----------+------+

                """)
        #expect(
            TextTable(headers: headers, rows: rows, style: .boxed).text == """
                ┌──────────────────┬───────────┬──────┐
                │        ID        │  STATUS   │ NAME │
                ├──────────────────┼───────────┼──────┤
                │ 5dc85e101727a928 │ unstarted │      │
                │ 77208385e7d56468 │   started │   m1 │
                └──────────────────┴───────────┴──────┘

                """)
    }

    @Test func narrowTerminalsGetFewerColumns() {
        let table = TextTable(headers: headers, rows: rows, style: .boxed)
        #expect(table.width == 39)
        #expect(table.fitting(39).table == table && table.fitting(39).leftOut == [])
        let narrow = table.fitting(38)
        #expect(
            narrow.table
                == TextTable(headers: ["STATUS", "NAME"], rows: [["unstarted", ""], ["started", "m1"]], style: .boxed))
        #expect(narrow.leftOut == ["ID"])
        #expect(table.fitting(3).table.headers == ["NAME"] && table.fitting(3).leftOut == ["ID", "STATUS"])
        let one = TextTable(headers: ["ID"], rows: [["1"]], style: .ascii)
        #expect(one.fitting(3).table == one)
    }

    /// Errors of a member stand in a cell of `endpoint status`.
    @Test func longCellsAreBrokenBetweenWords() {
        #expect(TextTable.broken("etcdserver: no leader") == ["etcdserver: no leader"])
        #expect(
            TextTable.broken("memberID:8488228273164774 alarm:NOSPACE , etcdserver: no leader")
                == ["memberID:8488228273164774", "alarm:NOSPACE , etcdserver: no", "leader"])
        #expect(TextTable.broken("http://member-with-a-long-name:2379,http://b:2379").count == 1)
        #expect(TextTable.broken("") == [""])
        #expect(
            TextTable(headers: ["ERRORS"], rows: [["one two three four five six seven eight"]], style: .ascii).text == """
                +--------------------------------+
                |             ERRORS             |
                +--------------------------------+
                |    one two three four five six |
                |                    seven eight |
                +--------------------------------+

                """)
    }

    @Test func namesInOtherScripts() {
        #expect(TextTable.width("会员") == 4)
        #expect(TextTable.width("e\u{301}") == 1)
        #expect(TextTable(headers: ["N"], rows: [["会员"], ["m1"]], style: .ascii).text.contains("|   m1 |"))
    }

    @Test func rowsOfAnotherLengthDoNotTrap() {
        #expect(TextTable(headers: ["A", "B"], rows: [["1"], ["1", "2", "3"], []], style: .boxed).text.contains("│ 1 │   │"))
    }

    @Test func aPlainTableHasNoTrailingSpaces() {
        let table = TextTable(headers: ["A", "NAME", "NOTE"], rows: [["long", "x", ""], ["", "", "y z"]], style: .plain)
        #expect(table.text == "A     NAME  NOTE\nlong  x\n            y z\n")
    }
}
