import Testing

@testable import Configuration

struct SupportTests {
    /// The command line of the static pod that kubeadm 1.31 writes.
    static let kubeadm = [
        "--advertise-client-urls=https://10.0.0.5:2379", "--cert-file=/etc/kubernetes/pki/etcd/server.crt",
        "--client-cert-auth=true",
        "--data-dir=/var/lib/etcd", "--experimental-initial-corrupt-check=true",
        "--experimental-watch-progress-notify-interval=5s",
        "--initial-advertise-peer-urls=https://10.0.0.5:2380", "--initial-cluster=node1=https://10.0.0.5:2380",
        "--key-file=/etc/kubernetes/pki/etcd/server.key", "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.5:2379",
        "--listen-metrics-urls=http://127.0.0.1:2381", "--listen-peer-urls=https://10.0.0.5:2380", "--name=node1",
        "--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt", "--peer-client-cert-auth=true",
        "--peer-key-file=/etc/kubernetes/pki/etcd/peer.key", "--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
        "--snapshot-count=10000", "--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
    ]

    @Test func kubeadmsCommandLineIsAccepted() throws {
        let configuration = try configured(Self.kubeadm).configuration
        #expect(configuration.clientSecurity.requiresClientCertificate)
        #expect(configuration.peerSecurity.trustedAuthorityFile == "/etc/kubernetes/pki/etcd/ca.crt")
        #expect(configuration.featureGates.isEnabled(.initialCorruptCheck))
        #expect(configuration.effectiveWatchProgressNotifyInterval == .seconds(5))
    }

    /// A member that takes etcd's place starts with any setting that it does not implement, and names it in a warning.
    @Test func noUnimplementedSettingStopsAStart() throws {
        let table = SettingsTable()
        for setting in table.flagsByName {
            switch setting.effect {
            case .supported, .deprecatedAlias, .ignoredByEtcd: continue
            case .acceptedWithoutEffect, .notSupportedYet, .removed: break
            }
            var draft = ConfigurationDraft()
            let usual = setting.target.read(draft.configuration)
            guard ["true", "false", "7", "7s", "seven"].contains(where: { $0 != usual && (try? draft.set(setting, $0)) != nil })
            else { continue }
            try checkSupport(&draft, table)
            #expect(draft.notices.map { $0.fields[0].value } == ["--" + setting.name])
        }
    }

    @Test func whatHasNoEffectIsSaid() throws {
        let (_, notices) = try configured(["--backend-bbolt-freelist-type=array", "--enable-pprof", "--proxy-read-timeout=5"])
        let named = notices.filter { $0.message == "setting has no effect" }.map { $0.fields[0].value }
        #expect(named == ["--backend-bbolt-freelist-type", "--enable-pprof", "--proxy-read-timeout"])
        #expect(try configured(["--enable-pprof=false"]).notices.allSatisfy { $0.message != "setting has no effect" })
    }

    @Test func severalRefusalsComeTogether() {
        let message = refusal(["--enable-v2", "--experimental-enable-v2v3=/v2", "--compatibility-version=3.6"])?.message ?? ""
        #expect(message.contains("--enable-v2: ") && message.contains("--experimental-enable-v2v3: "))
    }

    @Test func aProxyCannotUseV2Discovery() throws {
        let configuration = try configured(["--proxy=on", "--discovery=https://a/b", "--discovery-fallback=proxy"]).configuration
        let error = #expect(throws: ConfigurationError.self) { try configuration.asProxy() }
        #expect(error?.message.hasPrefix("--discovery: ") == true)
    }

    @Test func signedTokensNeedAMethodAndAKey() throws {
        let settings = try configured(["--auth-token=jwt,sign-method=ES256,priv-key=/k,pub-key=/p,ttl=10m,x=y"]).configuration
            .webTokens
        #expect(settings?.signMethod == "ES256" && settings?.privateKeyFile == "/k" && settings?.lifetime == .seconds(600))
        #expect(try configured([]).configuration.webTokens == nil)
        for wrong in [
            "jwt", "jwt,sign-method=none,priv-key=/k", "jwt,sign-method=RS256", "jwt,sign-method=HS256,pub-key=/p",
            "jwt,sign-method=RS256,priv-key=/k,ttl=x",
        ] {
            #expect(refusal(["--auth-token=" + wrong])?.message.hasPrefix("--auth-token: ") == true, "\(wrong)")
        }
    }

    /// etcd 3.6 refuses the flag and passes over the key; etcd 3.5's sample file has both of these.
    @Test func removedSettingsAreRefusedAsFlagsAndWarnedAboutInFiles() throws {
        #expect(
            refusal(["--enable-v2", "--compatibility-version=3.6"])?.message
                == "--enable-v2: the v2 API was removed in etcd 3.6; `quorate proxy --v2-prefix` serves it")
        #expect(refusal(["--compatibility-version=3.7"], environment: ["ETCD_ENABLE_V2": "true"]) != nil)
        let notices = try configured(file: "enable-v2: true\ndiscovery-fallback: 'proxy'\n").notices
        let named = notices.filter { $0.message == "setting has no effect" }.map { $0.fields[0].value }
        #expect(named.contains("--enable-v2"))
    }

    @Test(arguments: [
        "--enable-v2", "--feature-gates=FastLeaseKeepAlive=false", "--feature-gates=PriorityRequest=true",
        "--feature-gates=StopGRPCServiceOnDefrag=true", "--feature-gates=TxnModeWriteWithSharedBuffer=true",
        "--feature-gates=TxnModeWriteWithSharedBuffer=false", "--feature-gates=LeaseCheckpoint=true",
    ])
    func whatIsNotTrueOfQuorateStartsAndIsNamed(flag: String) throws {
        for version in ["auto", "3.5"] {
            let notices = try configured([flag, "--compatibility-version=" + version]).notices
            #expect(notices.filter { $0.message == "setting has no effect" }.map { $0.fields[0].value } == [flag])
        }
    }

    /// What kubeadm writes for etcd 3.6.
    @Test func kubeadmsNewerFlagsAreKnown() throws {
        let arguments = ["--watch-progress-notify-interval=5s", "--feature-gates=InitialCorruptCheck=true", "--name=a"]
        let configuration = try configured(arguments).configuration
        #expect(configuration.effectiveWatchProgressNotifyInterval == .seconds(5))
        #expect(configuration.featureGates.isEnabled(.initialCorruptCheck))
    }
}
