import CommandLine
import Testing

@Test(arguments: [
    ("--password s --name n", "--password (hidden) --name n"), ("-password=s=t k", "-password=(hidden) k"),
    ("--user ü:s:t --user=a:s --user a", "--user ü:(hidden) --user=a:(hidden) --user a"),
    ("user add a:s", "user add a:(hidden)"), ("put a:b --dest-user a:s", "put a:b --dest-user a:(hidden)"),
    ("join token.s --password", "join token.(hidden) --password"), ("--password=s next", "--password=(hidden) next"),
]) func secretArgumentsAreRedacted(line: String, shown: String) {
    let words = SecretArguments(flags: ["password"], tokenPrefix: "token.").redacting(line.split(separator: " ").map(String.init))
    #expect(words.joined(separator: " ") == shown)
}
