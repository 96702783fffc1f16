import CommandLine

/// The settings of the backup commands and their service, apart from the connection flags of `quorate ctl`.
public enum BackupRows {
    public static let flags: [Flag] = [
        Flag(
            "to", scope: .cluster, "URL", "Backup location, such as s3://BUCKET/PREFIX. Default: file:///var/lib/quorate/backup."
        ).once,
        Flag("config-file", scope: .host, "FILE", "YAML file with these flags as keys. Default: /etc/quorate/backup.yaml."),
        Flag("encrypt-to", scope: .cluster, "RECIPIENT,...", "Encrypt backups to these age public keys (age1...)."),
        Flag("identity", scope: .host, "FILE", "Private keys that decrypt backups, in age-keygen format.").once,
        Flag(
            "store-ca-keys", scope: .cluster, nil,
            "Store the cluster's CA keys with its backups, for init --successor. Requires --encrypt-to."),
        Flag(
            "cluster-name", scope: .host, "NAME", "Name of the cluster in lists of backups. Default: the name from quorate init."),
        Flag("sse", scope: .cluster, "METHOD", "Request server-side encryption for uploads: AES256, aws:kms or aws:kms:dsse."),
        Flag(
            "sse-kms-key-id", scope: .cluster, "KEY",
            "ID, ARN or alias of the KMS key for server-side encryption. Implies --sse aws:kms."),
        Flag(
            "password-file", scope: .host, "FILE",
            "File with the password of --user; a bare name refers to a LoadCredential of the unit."),
        Flag("cluster-id", scope: .host, "ID", "Cluster to list, verify, restore or prune, if the location holds several.").once,
        Flag("spool-dir", scope: .host, "DIRECTORY", "Directory for files awaiting upload. Default: /var/lib/quorate/backup."),
        Flag("spool-limit", scope: .cluster, "SIZE", "Maximum spool size while the bucket is unreachable. Default: 1GiB."),
        Flag(
            "shared", scope: .cluster, nil,
            "Share the location between hosts: one is active, and the others stand by for failover."),
        Flag(
            "verify", scope: .cluster, "WHEN",
            "after-each: read back every full backup and run a weekly test restore; never: do neither."),
        Flag("keep-hourly", scope: .cluster, "COUNT", "Number of hourly full backups to keep. Default: 24."),
        Flag("keep-daily", scope: .cluster, "COUNT", "Number of daily full backups to keep. Default: 7."),
        Flag("keep-weekly", scope: .cluster, "COUNT", "Number of weekly full backups to keep. Default: 5."),
        Flag("keep-log", scope: .cluster, "DURATION", "Retention period for point-in-time recovery. Default: 7d."),
        Flag(
            "schedule", scope: .cluster, "MINUTE HOUR DAY MONTH WEEKDAY",
            "Cron schedule of full backups, in UTC. Default: \"0 */6 * * *\"."),
        Flag(
            "log-interval", scope: .cluster, "DURATION", "Interval between writes of the change log; 0 disables it. Default: 10s."
        ),
        Flag(
            "listen-metrics-urls", scope: .host, "URL,...",
            "URLs that serve backup metrics and health, such as http://127.0.0.1:2383."),
        Flag(
            "bootstrap-request", scope: .host, "ID", "Set by the Helm chart: the ID of its present restore or bootstrap request."),
    ].shared(
        in: FlagGroup(
            "Backup settings", "The flags of all backup commands, and the keys of backup.yaml. A flag overrides the file.",
            describedBy: "quorate backup run"))
}
