# Alert rules for Prometheus. The comment above each rule is its section of docs/metrics.md (`make generate-docs`).
# They expect the scrape job to be called "stellar".
groups:
  - name: stellar-agent
    rules:
      # The agent does not answer. Type `systemctl status stellar`.
      - alert: StellarAgentDown
        expr: 'up{job="stellar"} == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'no agent answers on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellaragentdown'
      # A status check fails. `stellar status` says what is wrong.
      - alert: StellarCheckFailed
        expr: 'stellar_check_state == 2'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'check {{ $labels.check }} is ERR on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarcheckfailed'
      # The node waits for containerd or for its subnet. See `stellar status`.
      - alert: StellarNotReady
        expr: 'stellar_check_state{check="ready"} > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} attaches no containers'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarnotready'
      # The agent has logged errors. Type `journalctl -u stellar -p err`.
      - alert: StellarErrorsLogged
        expr: 'increase(stellar_log_messages_total{level="error"}[15m]) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'errors in the log of {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarerrorslogged'
  - name: stellar-containers
    rules:
      # The agent cannot attach some containers, and keeps trying. `stellar ps -o wide` has the reasons.
      - alert: StellarEndpointsFailing
        expr: 'sum by (instance, job) (stellar_endpoints{state="retrying"}) > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} containers of {{ $labels.instance }} cannot be attached'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarendpointsfailing'
      # Some containers cannot have a network as they are. `stellar check` prints the fix.
      - alert: StellarContainersRejected
        expr: 'sum by (instance, job) (stellar_endpoints{state="rejected"}) > 0'
        for: 15m
        labels: {severity: info}
        annotations:
          summary: '{{ $value }} containers of {{ $labels.instance }} are rejected'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarcontainersrejected'
      # A service has no ready replica. `stellar check` names the reason and the fix.
      - alert: StellarServiceDown
        expr: 'min by (job, service) (stellar_service_ready_replicas) == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'the service {{ $labels.service }} has no ready replica'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarservicedown'
      # Attaching is slow. Compare the phases: `lease` waits for the cluster or the disk, and `event` and `queue` wait for the processor.
      - alert: StellarAttachSlow
        expr: 'histogram_quantile(0.99, sum by (instance, job, le) (rate(stellar_attach_duration_seconds_bucket{phase="total"}[15m]))) > 1'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'attaching takes {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarattachslow'
      # Some programs have started before their network was up. `stellar ps -o wide` shows them with READY `late`.
      - alert: StellarProgramsStartEarly
        expr: 'sum by (instance, job) (increase(stellar_endpoint_ready_total{grade="late"}[15m])) > 0'
        for: 5m
        labels: {severity: info}
        annotations:
          summary: 'programs started before their network on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarprogramsstartearly'
      # The agent cannot pause new programs until their network is up. `stellar status` says why, in the check `hold`.
      - alert: StellarHoldNotWorking
        expr: 'stellar_hold_working == 0'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'programs may start before their network on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarholdnotworking'
      # containerd does not answer. Type `systemctl status containerd`.
      - alert: StellarContainerdDown
        expr: 'stellar_containerd_connected == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'containerd does not answer on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarcontainerddown'
      # containerd or the machine is overloaded, or the clock was set.
      - alert: StellarEventsSlow
        expr: 'histogram_quantile(0.99, sum by (instance, job, le) (rate(stellar_event_lag_seconds_bucket[15m]))) > 1'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'events of containerd come {{ $value | humanizeDuration }} late on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellareventsslow'
      # Another program changes Stellar's interfaces, routes or rules. `stellar events` shows which; look for network managers and firewall scripts.
      - alert: StellarRepairs
        expr: 'sum by (instance, job, what) (increase(stellar_repairs_total[15m])) > 10'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'somebody keeps changing a {{ $labels.what }} of Stellar on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarrepairs'
  - name: stellar-addresses
    rules:
      # The node has few free addresses. Delete stopped containers. `stellar ipam check` finds leaks.
      - alert: StellarSubnetNearlyFull
        expr: 'stellar_ipam_addresses{state="free"} / ignoring (state) group_left () sum without (state) (stellar_ipam_addresses{state!="reserved"}) < 0.1'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the addresses of {{ $labels.instance }} are free'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarsubnetnearlyfull'
      # Soon no node can join. Remove dead nodes with `stellar node rm NAME --force --dead`.
      - alert: StellarNetworkNearlyFull
        expr: 'stellar_ipam_subnets{state="free"} / ignoring (state) group_left () stellar_ipam_subnets_capacity < 0.05'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the subnets are free'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarnetworknearlyfull'
      # No leader has confirmed some addresses. See `stellar raft peers`.
      - alert: StellarProvisionalLeases
        expr: 'stellar_ipam_provisional_leases > 0'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} addresses of {{ $labels.instance }} are not replicated'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarprovisionalleases'
      # Some addresses belong to no container. `stellar ipam check` finds them, and `stellar ipam release` frees them.
      - alert: StellarAddressesLeaked
        expr: 'stellar_ipam_leaks > 0'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} addresses of {{ $labels.instance }} belong to nobody'
          runbook: '/usr/share/doc/stellar/metrics.md#stellaraddressesleaked'
      # The node is no longer a member, or its disk fails. See `stellar status`, `df` and `dmesg`.
      - alert: StellarNoNewAddresses
        expr: 'stellar_ipam_halted == 1'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} hands out no address'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarnonewaddresses'
      # A removed machine's subnet is still reserved. If the machine is dead, type `stellar node rm NAME --force --dead`.
      - alert: StellarQuarantine
        expr: 'stellar_ipam_subnets{state="quarantined"} > 0'
        for: 1d
        labels: {severity: info}
        annotations:
          summary: '{{ $value }} subnets are in quarantine'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarquarantine'
      # A restore is not finished. Once `stellar status` shows that every live node has claimed its subnet, type `stellar cluster end-reclaim`.
      - alert: StellarReclaiming
        expr: 'stellar_reclaiming == 1'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'no subnet is handed out since a restore'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarreclaiming'
  - name: stellar-routes
    rules:
      # Packets to some nodes are lost. See `stellar check`.
      - alert: StellarRoutesWrong
        expr: 'sum by (instance, job, state) (stellar_routes{state!~"ok|unreachable"}) > 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} routes of {{ $labels.instance }} are {{ $labels.state }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarrouteswrong'
      # The host loses packets. See `stellar check`.
      - alert: StellarHostCondition
        expr: 'stellar_route_conditions > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.condition }} on {{ $labels.instance }} may lose packets'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarhostcondition'
      # The kernel refuses routes. `stellar route sync` shows the error.
      - alert: StellarRouteSyncFails
        expr: 'sum by (instance, job) (increase(stellar_route_sync_duration_seconds_count{result="error"}[10m])) > 3'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'routes cannot be written on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarroutesyncfails'
  - name: stellar-cluster
    rules:
      # Start the missing voters, which `stellar raft peers` names. If they are lost for good, see the help of `stellar raft recover`.
      - alert: StellarNoLeader
        expr: 'stellar_raft_has_leader == 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} knows no leader'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarnoleader'
      # A voter's disk, processor or network is too slow. Compare `stellar_journal_fsync_duration_seconds` of the voters.
      - alert: StellarLeaderChanges
        expr: 'changes(stellar_raft_term[15m]) > 5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the leader changes again and again'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarleaderchanges'
      # A control node does not answer. See `stellar raft peers`. If it is dead, remove it with `stellar node rm`.
      - alert: StellarPeerSilent
        expr: 'stellar_raft_peers_silent > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} nodes do not answer the leader'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarpeersilent'
      # Add control nodes. A machine that has joined with `--role node`, or was demoted, gets no vote until `stellar raft promote`.
      - alert: StellarTooFewVoters
        expr: 'max by (job) (stellar_raft_peers{voter="true"}) < 3 and max by (job) (sum by (instance, job) (stellar_nodes)) >= 3'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'the cluster has {{ $value }} voters'
          runbook: '/usr/share/doc/stellar/metrics.md#stellartoofewvoters'
      # The agent is too old, or its store is damaged. See the check `raft` of `stellar status`.
      - alert: StellarReplicaStopped
        expr: 'stellar_raft_fsm_failed == 1'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'the replica of {{ $labels.instance }} has stopped'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarreplicastopped'
      # The machine is overloaded. See `stellar raft stats`.
      - alert: StellarReplicaBehind
        expr: 'stellar_raft_commit_index - stellar_raft_applied_index > 1000'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} entries to apply'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarreplicabehind'
      # The node was removed, or left behind by a recovery. See `stellar status`.
      - alert: StellarNodeFenced
        expr: 'stellar_node_fenced == 1'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is no member any more'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarnodefenced'
      # Restore the node's connection to the voters. After `cluster.contact-limit`, it gives out no new addresses.
      - alert: StellarLeaderSilence
        expr: 'stellar_leader_silence_seconds > 3600'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has heard no leader for {{ $value | humanizeDuration }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarleadersilence'
      # The worker reaches no control node. Open 9640/tcp there, and see `stellar check`.
      - alert: StellarFollowerAlone
        expr: 'stellar_follow_connected == 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} follows no control node'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarfolloweralone'
      # The worker, or its connection to the control node, is too slow. See `stellar raft stats`.
      - alert: StellarFollowerBehind
        expr: 'stellar_follow_behind > 1000'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is {{ $value }} entries behind the control node that it follows'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarfollowerbehind'
      # Some workers read too slowly. `StellarFollowerBehind` names them.
      - alert: StellarFollowersCut
        expr: 'increase(stellar_followers_cut_total[15m]) > 3'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps cutting off followers that read too slowly'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarfollowerscut'
      # Requests to another node get no answer. Open 9640/tcp between the nodes.
      - alert: StellarPeerRequestsFail
        expr: 'sum by (instance, job, node) (rate(stellar_peer_requests_total{result="unreachable"}[10m])) > 0.1'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not reach node {{ $labels.node }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarpeerrequestsfail'
      # The renewal of the node's certificate fails. Check the clock, and that a leader answers.
      - alert: StellarCertificateExpires
        expr: 'stellar_certificate_expiry_timestamp_seconds - time() < 7 * 86400'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'the certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarcertificateexpires'
      # The cluster's certificate authority lasts 20 years, and cannot be renewed. Create a new cluster before it expires.
      - alert: StellarCAExpires
        expr: 'min by (job) (stellar_ca_expiry_timestamp_seconds) - time() < 60 * 86400'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'the cluster''s CA ends in {{ $value | humanizeDuration }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellarcaexpires'
  - name: stellar-disk
    rules:
      # The disk is full or failing. See `df` and `dmesg`.
      - alert: StellarDiskFailed
        expr: 'stellar_raft_disk_failed == 1 or increase(stellar_journal_fsync_errors_total[10m]) > 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'the disk of {{ $labels.instance }} fails'
          runbook: '/usr/share/doc/stellar/metrics.md#stellardiskfailed'
      # Each new address waits for the disk. Move the data directory to a faster one.
      - alert: StellarDiskSlow
        expr: 'histogram_quantile(0.99, sum by (instance, job, le) (rate(stellar_journal_fsync_duration_seconds_bucket[15m]))) > 0.1'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'an fsync takes {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          runbook: '/usr/share/doc/stellar/metrics.md#stellardiskslow'
