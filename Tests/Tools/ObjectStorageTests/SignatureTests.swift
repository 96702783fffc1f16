import Bytes
import HTTP
import Testing

@testable import ObjectStorage

/// The examples of AWS's manual, "Transferring payload in a single chunk".
@Suite struct SignatureTests {
    private let host = HTTPField("host", "examplebucket.s3.amazonaws.com")
    private let nothing = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

    private func signature(
        _ method: String, _ path: String, query: String = "", _ fields: [HTTPField] = [], hash: String? = nil
    ) -> String {
        let credentials = StorageCredentials(
            keyID: "AKIAIOSFODNN7EXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", sessionToken: "")
        let signer = RequestSignature(credentials: credentials, region: "us-east-1", time: StorageTime(seconds: 1_369_353_600))
        let signed = signer.sign(method: method, path: path, query: query, fields: fields + [host], bodyHash: hash ?? nothing)
        return signed.first { $0.name == "authorization" }?.value ?? ""
    }

    @Test func object() {
        #expect(
            signature("GET", "/test.txt", [HTTPField("range", "bytes=0-9")])
                == "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
                + "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,"
                + "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41")
    }

    @Test func upload() {
        let fields = [HTTPField("date", "Fri, 24 May 2013 00:00:00 GMT"), HTTPField("x-amz-storage-class", "REDUCED_REDUNDANCY")]
        let request = StorageRequest("PUT", "test$file.text", body: Array("Welcome to Amazon S3.".utf8))
        #expect(
            signature("PUT", "/" + PercentEncoding.encode(request.key), fields, hash: request.bodyHash)
                .hasSuffix("Signature=98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"))
    }

    @Test func questions() {
        let lifecycle = StorageRequest("GET", query: ["lifecycle": ""])
        #expect(
            signature("GET", "/", query: lifecycle.query)
                .hasSuffix("Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"))
        let list = StorageRequest("GET", query: ["prefix": "J", "max-keys": "2"])
        #expect(
            signature("GET", "/", query: list.query)
                .hasSuffix("Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"))
    }

    @Test func temporaryCredentialsAreSignedToo() throws {
        let credentials = StorageCredentials(keyID: "id", secret: "secret", sessionToken: "token")
        let signer = RequestSignature(credentials: credentials, region: "here", time: StorageTime(seconds: 0))
        let fields = signer.sign(method: "GET", path: "/", query: "", fields: [host], bodyHash: nothing)
        #expect(fields.contains(HTTPField("x-amz-security-token", "token")))
        let proof = try #require(fields.last { $0.name == "authorization" })
        #expect(proof.value.contains("SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-amz-security-token,"))
    }

    @Test func times() {
        #expect(StorageTime(seconds: 1_369_353_600).stamp == "20130524T000000Z")
        #expect(StorageTime(seconds: -5).stamp == "19700101T000000Z")
        #expect(StorageTime(seconds: .max).stamp == "99991231T235959Z")
        #expect(StorageTime(httpDate: "Fri, 24 May 2013 00:00:00 GMT") == StorageTime(seconds: 1_369_353_600))
        for text in [
            "", "Fri, 24 May 2013", "Fri, 24 Mai 2013 00:00:00 GMT", "Fri, 24 May 99999999999 00:00:00 GMT", "a b c d e f g h",
        ] {
            #expect(StorageTime(httpDate: text) == nil, "\(text)")
        }
    }
}
