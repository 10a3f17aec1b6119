# Prometheus rules for Tandem, as separate services or as brokers. The manual is deploy/docs/guides/monitor.md.
# A broker group is known by namespace, tandem_cluster and tandem_broker; outside Kubernetes the first is empty.
groups:
  - name: tandem
    rules:
      # 1 for each target, with what it is. It keeps its labels while the target is down, which target_info does not.
      - record: tandem:node:info
        expr: |
          group by (namespace, job, instance, tandem_program, tandem_cluster, tandem_broker, tandem_group, tandem_node) (
            target_info{tandem_program!=""} or target_info{tandem_node!=""}
          )
          or on (job, instance) (tandem:node:info and on (job, instance) up)
          or on (job, instance) group by (namespace, job, instance) (up{job="tandem"})

      # These three are 0, and not absent, for a group of which no node answers.
      - record: tandem:group:masters
        expr: |
          sum by (namespace, tandem_cluster, tandem_broker) (
            storage_role_open * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
          or 0 * group by (namespace, tandem_cluster, tandem_broker) (tandem:node:info{tandem_broker!=""})

      - record: tandem:group:configsync_leaders
        expr: |
          sum by (namespace, tandem_cluster, tandem_broker) (
            configsync_leading * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
          or 0 * group by (namespace, tandem_cluster, tandem_broker) (tandem:node:info{tandem_program=~"configsync|broker"})

      - record: tandem:ledger:leaders
        expr: |
          sum by (namespace, tandem_group) (
            (ledger_role == bool 3) * on (job, instance) group_left (tandem_group) tandem:node:info
          )
          or 0 * group by (namespace, tandem_group) (tandem:node:info{tandem_group!=""})

      # Processes and disks

      - alert: TandemNodeDown
        expr: (up == 0) * on (job, instance) group_left (tandem_program, tandem_cluster, tandem_broker, tandem_group, tandem_node) tandem:node:info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.tandem_program }} at {{ $labels.instance }} does not answer."
          runbook: >-
            Read the last lines of its log and start it again; it catches up by itself. If it runs, check that
            telemetry.debugListen is an address that Prometheus reaches. If it was removed on purpose, remove its target.

      - alert: TandemTargetsGone
        expr: |
          group by (namespace, tandem_cluster, tandem_group) (last_over_time(tandem:node:info{tandem_node!~"|witness"}[24h]))
          unless group by (namespace, tandem_cluster, tandem_group) (tandem:node:info{tandem_node!="witness"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no target of {{ $labels.tandem_cluster }}{{ $labels.tandem_group }} any more."
          runbook: >-
            No other alert can fire for it. In Kubernetes, see why no pod runs: `kubectl get pods`. Otherwise check the
            scrape configuration. If it was removed on purpose, silence this alert; it ends after a day.

      - alert: TandemDiskFilling
        expr: |
          (tandem_disk_free_bytes / tandem_disk_size_bytes < 0.15)
          * on (job, instance) group_left (tandem_program, tandem_cluster, tandem_broker, tandem_group, tandem_node) tandem:node:info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left."
          runbook: >-
            Enlarge the disk, or keep less: set fileReservedTime or maxLogSize on all nodes of the group. A storage's
            folders rollback/ and repair/ may be removed. Never remove files of the log.

      - alert: TandemDiskFull
        expr: |
          (tandem_disk_free_bytes / tandem_disk_size_bytes < 0.03)
          * on (job, instance) group_left (tandem_program, tandem_cluster, tandem_broker, tandem_group, tandem_node) tandem:node:info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left; writes will be refused."
          runbook: >-
            Free space or enlarge the disk; writes then work again without a restart. Setting fileReservedTime or
            maxLogSize and restarting works on a full disk too. Never remove files of the log.

      # Broker groups

      - alert: TandemNoMaster
        expr: tandem:group:masters == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.tandem_broker }} accepts writes."
          runbook: >-
            `tandemctl status` says which nodes answer and why none is master. Start those that are down: an election
            needs a majority, and a pair that had one copy needs the node that has it. Without ha.failover, start the
            master or run `tandemctl promote NODE`. With a standby, first see whether the other site serves.

      - alert: TandemTwoMasters
        expr: |
          tandem:group:masters > 1
          or 1 + max by (namespace, tandem_cluster, tandem_broker) (
            storage_role_second_master * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.tandem_broker }} accept writes."
          runbook: >-
            Their logs drift apart. Run `tandemctl status` with the addresses of both, and `tandemctl demote NODE` on the
            one that should not be master; check its ha.peers. Two groups that share a name need a brokerName each.

      - alert: TandemGroupUnreachable
        expr: |
          min by (namespace, tandem_cluster, broker) (
            proxy_broker_up * on (job, instance) group_left (tandem_cluster) tandem:node:info
          ) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A proxy finds no master of {{ $labels.broker }}."
          runbook: >-
            Its messages are not delivered, and sends go to other groups where they can. Run `tandemctl status`. If the
            group has a master, check the proxy's log, its key storages and the network. Take a retired group out of that key.

      - alert: TandemMasterLost
        expr: |
          sum by (namespace, tandem_cluster, tandem_broker) (
            increase(storage_master_changes_total{cause="failover"}[10m])
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.tandem_broker }} has lost its master and elected another."
          runbook: >-
            The group works. Read the log of the old master for the cause. If this repeats while no process ends, disk or
            network pause for longer than ha.failoverTimeout: mend that, or raise the key.

      - alert: TandemFailoverNotReady
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            (storage_failover_ready and on (job, instance) storage_role_open == 1)
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.tandem_broker }} would not survive the loss of its master."
          runbook: >-
            The last line of `tandemctl status` says why, and what to do. Mostly a slave is down or still catches up.
            A node or the witness may also be unable to save its vote. Restart no other node of the group until then.

      - alert: TandemOneCopy
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            storage_one_copy * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The master of {{ $labels.tandem_broker }} confirms puts without its slave; they have one copy."
          runbook: >-
            Start the slave, or mend its disk or link: `tandemctl status` says which. It catches up by itself. Do not stop
            the master until then, as the slave cannot take over.

      - alert: TandemWitnessUnusable
        expr: |
          min by (namespace, tandem_cluster, tandem_broker) (
            storage_witness_usable * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.tandem_broker }} cannot use its witness."
          runbook: >-
            The loss of a node would stop puts, so restart neither. `tandemctl status` gives the reason. Start the witness,
            free its disk, or correct ha.witness. If its folder is lost, start it on an empty one, never on a copy.

      - alert: TandemStandbyUnusable
        expr: |
          min by (namespace, tandem_cluster, tandem_broker) (
            storage_standby_usable * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The copy of {{ $labels.tandem_broker }} at its other site is missing or late."
          runbook: >-
            The loss of the serving site would cost all messages since. `tandemctl status` gives the reason. Start the
            standby, mend the network between the sites, end the drill, or let a fenced site rejoin.

      # A master that has gone on alone needs no slave.
      - alert: TandemTooFewSlaves
        expr: |
          (
            storage_replication_master_in_sync < storage_replication_required and on (job, instance) storage_role_open == 1
            unless on (job, instance) storage_one_copy == 1
          )
          * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The master of {{ $labels.tandem_broker }} has {{ $value }} slaves in sync, fewer than ha.required."
          runbook: >-
            Puts are refused, or stored on too few nodes. `tandemctl status` shows which slave is missing and why. Start
            it, or mend its disk or link.

      - alert: TandemSlaveBehind
        expr: |
          storage_log_written_bytes * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
          < on (namespace, tandem_cluster, tandem_broker) group_left ()
          min by (namespace, tandem_cluster, tandem_broker) (
            (storage_log_written_bytes offset 1m and on (job, instance) storage_role_open == 1)
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.tandem_node }} of {{ $labels.tandem_broker }} is more than a minute behind its master."
          runbook: >-
            `tandemctl status` shows its lag and the state of its link. A new node only needs time. Otherwise its disk is
            full or slow, or it does not reach the master's gRPC port and replication port.

      - alert: TandemPutsFailing
        expr: |
          sum by (namespace, tandem_cluster, tandem_broker) (
            rate(storage_put_duration_seconds_count{status!~"put_ok|not_master|message_illegal"}[2m])
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
          / sum by (namespace, tandem_cluster, tandem_broker) (
            rate(storage_put_duration_seconds_count[2m])
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) > 0.05
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the puts to {{ $labels.tandem_broker }} fail."
          runbook: >-
            The cluster dashboard shows their status. With disk_full, free space. With flush_disk_timeout, the master's
            disk is too slow. With any other, slaves are missing or slow: `tandemctl status` says which.

      - alert: TandemLogDamaged
        expr: |
          (storage_damage_known > 0)
          * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.tandem_node }} of {{ $labels.tandem_broker }} has {{ $value }} damaged places ({{ $labels.kind }})."
          runbook: >-
            Damaged messages are not handed out. `tandemctl scrub NODE` lists them, and `tandemctl repair NODE --from PEER`
            fetches them from another node. Then check the disk.

      - alert: TandemRemovedEarly
        expr: |
          (increase(storage_retention_removed_bytes_total{cause="disk"}[10m]) > 0)
          * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.tandem_node }} of {{ $labels.tandem_broker }} removes messages because its disk is too full."
          runbook: >-
            The disk is so full that messages go before their time, or before a slave or the archive has them. Enlarge it,
            or remove what else takes its room. `tandemctl status` shows the age of the oldest message.

      - alert: TandemDelayedMessagesLate
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            (storage_delivery_behind_seconds > 60)
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A delayed message in {{ $labels.tandem_broker }} is {{ $value | humanizeDuration }} late."
          runbook: >-
            None is dropped. The master's log says what holds them up: a full disk, too few slaves, or a damaged record.
            After an outage, or when very many are due at once, it only needs time.

      - alert: TandemTransactionsUnanswered
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            (storage_delivery_unanswered_seconds > 600)
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction in {{ $labels.tandem_broker }} has been open for {{ $value | humanizeDuration }}."
          runbook: >-
            No producer of its group answers the checks. Start one, with its transaction checker. `tandemctl status`
            names the transaction, and the command that decides it.

      - alert: TandemDedupWindowShortened
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            (storage_dedup_shortened_seconds > 0)
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The window for repeats in {{ $labels.tandem_broker }} is {{ $value | humanizeDuration }} too short."
          runbook: >-
            No message is lost, but a late repeat is stored again. `tandemctl status` shows what is left of the window.
            Raise dedupMemory on the group's storages, within the memory that they have. Or shorten the window with
            `tandemctl topic update TOPIC --dedup-window TIME`.

      # Archives

      - alert: TandemArchiveFailing
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            storage_archive_failing * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.tandem_broker }} cannot work with its archive."
          runbook: >-
            Sends go on. `tandemctl status` gives the cause and the remedy, such as wrong credentials, a full bucket, or
            another master that writes to it. Retention keeps the files that the archive lacks, so watch the disks.

      - alert: TandemArchiveBehind
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            (storage_archive_delay_seconds > 900)
            * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.tandem_broker }} is {{ $value | humanizeDuration }} behind."
          runbook: >-
            The loss of all nodes would lose these messages. `tandemctl status` says whether uploads fail. A backlog
            only needs time, or a higher archive.backlogRate. Otherwise the link to the bucket is too slow.

      - alert: TandemArchiveGap
        expr: |
          max by (namespace, tandem_cluster, tandem_broker) (
            storage_archive_gaps * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.tandem_broker }} left the disk before they were archived."
          runbook: >-
            No restore brings them back. `tandemctl archive list` shows the gaps and what can be restored. Remove
            diskSpaceCleanForciblyRatio, so that a full disk refuses sends. The alert ends after archive.restoreWindow.

      # Only a node with archive.url has storage_archive_failing.
      - alert: TandemArchiveNotSet
        expr: |
          (storage_role_open unless on (job, instance) storage_archive_failing)
          * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
          and on (namespace, tandem_cluster, tandem_broker) (
            storage_archive_failing * on (job, instance) group_left (tandem_cluster, tandem_broker) tandem:node:info
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.tandem_node }} of {{ $labels.tandem_broker }} does not use the group's archive."
          runbook: >-
            As master it archives nothing, and it removes files that the archive lacks. Give it the archive.url of the
            other nodes, and restart it.

      # Config sync and proxies

      - alert: TandemNoConfigSyncLeader
        expr: tandem:group:configsync_leaders == 0 and tandem:group:masters > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No config sync node of {{ $labels.tandem_broker }} leads; its consumers get nothing."
          runbook: >-
            Sends go on, and the lag is not reported. Start the config sync node beside the master, or make another node
            master with `tandemctl promote NODE`. `tandemctl config status` says why one that runs does not lead.

      - alert: TandemConfigSyncDown
        expr: |
          (storage_configsync_up == 0)
          * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The config sync node beside node {{ $labels.tandem_node }} of {{ $labels.tandem_broker }} does not work."
          runbook: >-
            As master, this node would serve no consumers. `tandemctl status` gives the reason. Start the config sync
            node, and check the keys configsync.address and storage.address of the two.

      - alert: TandemTableBroken
        expr: |
          (configsync_table_whole == 0)
          * on (job, instance) group_left (tandem_cluster, tandem_broker, tandem_node) tandem:node:info
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.tandem_node }} of {{ $labels.tandem_broker }} cannot read its table of {{ $labels.kind }}."
          runbook: >-
            Start its peers: the first complete table replaces the broken one. If no peer has one, load a backup with
            `tandemctl config import FILE --replace`.

      - alert: TandemSendsRefused
        expr: |
          sum by (namespace, tandem_cluster, limit, broker) (
            rate(proxy_sends_refused_total[1m]) * on (job, instance) group_left (tandem_cluster) tandem:node:info
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Proxies refuse {{ $value | humanize }} sends a second. The limit is: {{ $labels.limit }} {{ $labels.broker }}"
          runbook: >-
            Producers send more than the cluster carries. With link, disk or master, speed that part of the broker group
            up, or add a broker group. With processor or memory, give the proxies more of it, or add proxies.

      - alert: TandemProxyMisconfigured
        expr: |
          max by (namespace, tandem_cluster, broker) (
            (proxy_nodes_refused > 0 or proxy_storages_without_topic_table > 0)
            * on (job, instance) group_left (tandem_cluster) tandem:node:info
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A proxy has found {{ $value }} nodes of {{ $labels.broker }} that are set up wrongly."
          runbook: >-
            Its log names them. Either the proxy lists a node under the wrong group, or a storage has no topic table:
            set its configsync.address, and start that config sync node.

      # Consumer groups. With telemetry.hideNames, the series are totals without these labels.

      - alert: TandemConsumerBehind
        expr: |
          max by (namespace, tandem_cluster, consumer_group, topic) (
            (tandem_consumer_lag_age_seconds > 600) * on (job, instance) group_left (tandem_cluster) tandem:node:info
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.consumer_group `A consumer group` }} has not finished a message of {{ or $labels.topic `a topic` }} in {{ $value | humanizeDuration }}."
          runbook: >-
            `tandemctl group describe {{ or $labels.consumer_group "GROUP" }}` shows the members, and for each queue the message that
            holds it up. Start or add consumers, or mend what fails. Delete a group that is no longer used.

      - alert: TandemDeadLetters
        expr: |
          sum by (namespace, tandem_cluster, consumer_group) (
            tandem_consumer_dead_messages * on (job, instance) group_left (tandem_cluster) tandem:node:info
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.consumer_group `A consumer group` }} has {{ $value }} dead letters."
          runbook: >-
            `tandemctl dlq list --group {{ or $labels.consumer_group "GROUP" }}` shows them. Mend the consumer, and send them back with
            `tandemctl dlq resend --group {{ or $labels.consumer_group "GROUP" }} --all`. To give them up, delete the topic
            %DLQ%{{ or $labels.consumer_group "GROUP" }}.

      - alert: TandemMessagesRemoved
        expr: |
          sum by (namespace, tandem_cluster, consumer_group, topic) (
            tandem_consumer_removed_messages * on (job, instance) group_left (tandem_cluster) tandem:node:info
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "Retention removed {{ $value }} messages of {{ or $labels.topic `a topic` }} before {{ or $labels.consumer_group `a consumer group` }} had them."
          runbook: >-
            They are lost to this group, unless a backup has them. Give the log more room, or add consumers. The count
            lasts until `tandemctl offset reset` moves the group.

      # Certificates

      - alert: TandemCertificateExpires
        expr: |
          (min by (namespace, job, instance, file) (tandem_certificate_time_left_seconds) < 30 * 86400)
          * on (job, instance) group_left (tandem_program) tandem:node:info
        labels: {severity: warning}
        annotations:
          summary: "A certificate in {{ $labels.file }} of {{ $labels.instance }} has {{ $value | humanizeDuration }} left."
          runbook: >-
            New connections fail once it has expired. `tandemctl status` names the certificate. Renew it in that file, or
            remove it if it is a CA that is no longer used.

      - alert: TandemCertificateUnusable
        expr: |
          (max by (namespace, job, instance, file) (tandem_certificate_unusable) > 0)
          * on (job, instance) group_left (tandem_program) tandem:node:info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The certificate in {{ $labels.file }} of {{ $labels.instance }} was renewed wrongly, or has expired."
          runbook: >-
            `tandemctl status` says why. Put a valid certificate and its key into the files. Do not restart the process
            before that, because it may still use the previous certificate.

      # ACLs

      # A separate proxy does not know the name of its cluster, so processes are compared within their job.
      - alert: TandemACLsNotEnforced
        expr: |
          (min by (namespace, job, instance) (tandem_rights_mode) < 2)
          * on (job, instance) group_left (tandem_program) tandem:node:info
          and on (namespace, job) (tandem_rights_mode == 2)
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} serves every caller, although other processes enforce ACLs."
          runbook: >-
            `tandemctl rights status` shows the mode of each process. Set `rights.mode: enforce` and `rights.keyFile`
            there, and restart it. Give a cluster without ACLs a namespace or a Prometheus job of its own.

      # Ledgers

      - alert: TandemLedgerNoLeader
        expr: tandem:ledger:leaders == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The ledger {{ $labels.tandem_group }} has no leader."
          runbook: >-
            Appends fail. `tandemctl ledger status` says which members answer. Start those that are down: a leader needs
            a majority. A new ledger needs `tandemctl ledger bootstrap`.

      - alert: TandemLedgerDamaged
        expr: |
          (ledger_damage_known > 0) * on (job, instance) group_left (tandem_group, tandem_node) tandem:node:info
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.tandem_node }} of the ledger {{ $labels.tandem_group }} has {{ $value }} damaged entries."
          runbook: >-
            Wait until `tandemctl ledger status` shows that the other members have caught up and have a vote. Then stop
            this member, move its folder away, and start it empty. Check its disk.

      - alert: TandemLedgerPeerDown
        expr: |
          max by (namespace, tandem_group, peer) (
            (ledger_peer_up and on (job, instance) ledger_role == 3)
            * on (job, instance) group_left (tandem_group) tandem:node:info
          ) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of the ledger {{ $labels.tandem_group }} does not reach {{ $labels.peer }}."
          runbook: >-
            The ledger survives one failure fewer. Start the member, or mend the network. If its machine is gone for good,
            replace it with `tandemctl ledger member`.

      - alert: TandemLedgerMemberBehind
        expr: |
          ledger_index_committed * on (job, instance) group_left (tandem_group, tandem_node) tandem:node:info
          < on (namespace, tandem_group) group_left ()
          max by (namespace, tandem_group) (
            ledger_index_committed offset 1m * on (job, instance) group_left (tandem_group) tandem:node:info
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.tandem_node }} of the ledger {{ $labels.tandem_group }} is more than a minute behind."
          runbook: >-
            `tandemctl ledger status` shows what it lacks and why. A new member only needs time. Otherwise its disk is
            full or slow, or the leader does not reach it.

      - alert: TandemLedgerSlow
        expr: |
          label_replace(
            histogram_quantile(0.9, sum by (namespace, tandem_group, tandem_node, le) (
              rate(ledger_log_flush_duration_seconds_bucket[2m])
              * on (job, instance) group_left (tandem_group, tandem_node) tandem:node:info
            )) > 0.05, "step", "flush", "", ""
          ) or label_replace(
            histogram_quantile(0.9, sum by (namespace, tandem_group, tandem_node, le) (
              rate(ledger_append_duration_seconds_bucket[2m])
              * on (job, instance) group_left (tandem_group, tandem_node) tandem:node:info
            )) > 0.5, "step", "append", "", ""
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            At {{ $labels.tandem_node }} of the ledger {{ $labels.tandem_group }}, a slow {{ $labels.step }} (the 90th
            percentile) takes about {{ $value | humanizeDuration }}.
          runbook: >-
            If flushes are slow, that member needs a faster disk, or one of its own. If only appends are slow, the
            leader is overloaded or far from its followers. `tandemctl ledger transfer` moves the leadership.
