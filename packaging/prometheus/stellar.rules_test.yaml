# Each alert with what makes it fire: quiet at first, firing after its time.
rule_files: [stellar.rules.yaml]
evaluation_interval: 1m
tests:
  - name: StellarAgentDown
    interval: 1m
    input_series:
      - {series: 'up{instance="a", job="stellar"}', values: '1x5 0x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarAgentDown
        exp_alerts: []
      - eval_time: 10m
        alertname: StellarAgentDown
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellaragentdown'
              summary: 'no agent answers on a'
  - name: StellarCheckFailed
    interval: 1m
    input_series:
      - {series: 'stellar_check_state{instance="a", job="stellar", check="disk"}', values: '0x5 2x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarCheckFailed
        exp_alerts: []
      - eval_time: 10m
        alertname: StellarCheckFailed
        exp_alerts:
          - exp_labels: {check: 'disk', instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarcheckfailed'
              summary: 'check disk is ERR on a'
  - name: StellarNotReady
    interval: 1m
    input_series:
      - {series: 'stellar_check_state{instance="a", job="stellar", check="ready"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarNotReady
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarNotReady
        exp_alerts:
          - exp_labels: {check: 'ready', instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarnotready'
              summary: 'a attaches no containers'
  - name: StellarErrorsLogged
    interval: 1m
    input_series:
      - {series: 'stellar_log_messages_total{instance="a", job="stellar", level="error"}', values: '0x5 0+1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarErrorsLogged
        exp_alerts: []
      - eval_time: 10m
        alertname: StellarErrorsLogged
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', level: 'error', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarerrorslogged'
              summary: 'errors in the log of a'
  - name: StellarEndpointsFailing
    interval: 1m
    input_series:
      - {series: 'stellar_endpoints{instance="a", job="stellar", state="retrying", grade=""}', values: '0x5 3x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarEndpointsFailing
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarEndpointsFailing
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarendpointsfailing'
              summary: '3 containers of a cannot be attached'
  - name: StellarContainersRejected
    interval: 1m
    input_series:
      - {series: 'stellar_endpoints{instance="a", job="stellar", state="rejected", grade=""}', values: '0x5 2x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarContainersRejected
        exp_alerts: []
      - eval_time: 23m
        alertname: StellarContainersRejected
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'info'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarcontainersrejected'
              summary: '2 containers of a are rejected'
  - name: StellarServiceDown
    interval: 1m
    input_series:
      - {series: 'stellar_service_ready_replicas{instance="a", job="stellar", service="db"}', values: '2x5 0x2000'}
      - {series: 'stellar_service_ready_replicas{instance="b", job="stellar", service="db"}', values: '2x5 0x2000'}
      - {series: 'stellar_service_ready_replicas{instance="b", job="stellar", service="shop/web"}', values: '2x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarServiceDown
        exp_alerts: []
      - eval_time: 10m
        alertname: StellarServiceDown
        exp_alerts:
          - exp_labels: {job: 'stellar', service: 'db', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarservicedown'
              summary: 'the service db has no ready replica'
  - name: StellarAttachSlow
    interval: 1m
    input_series:
      - {series: 'stellar_attach_duration_seconds_bucket{instance="a", job="stellar", phase="total", le="0.05"}', values: '0+0x2000'}
      - {series: 'stellar_attach_duration_seconds_bucket{instance="a", job="stellar", phase="total", le="2"}', values: '0+60x2000'}
      - {series: 'stellar_attach_duration_seconds_bucket{instance="a", job="stellar", phase="total", le="+Inf"}', values: '0+60x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarAttachSlow
        exp_alerts: []
      - eval_time: 27m
        alertname: StellarAttachSlow
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarattachslow'
              summary: 'attaching takes 1.98s on a'
  - name: StellarProgramsStartEarly
    interval: 1m
    input_series:
      - {series: 'stellar_endpoint_ready_total{instance="a", job="stellar", grade="late"}', values: '0x5 0+1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarProgramsStartEarly
        exp_alerts: []
      - eval_time: 15m
        alertname: StellarProgramsStartEarly
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'info'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarprogramsstartearly'
              summary: 'programs started before their network on a'
  - name: StellarHoldNotWorking
    interval: 1m
    input_series:
      - {series: 'stellar_hold_working{instance="a", job="stellar"}', values: '1x5 0x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarHoldNotWorking
        exp_alerts: []
      - eval_time: 18m
        alertname: StellarHoldNotWorking
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarholdnotworking'
              summary: 'programs may start before their network on a'
  - name: StellarContainerdDown
    interval: 1m
    input_series:
      - {series: 'stellar_containerd_connected{instance="a", job="stellar"}', values: '1x5 0x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarContainerdDown
        exp_alerts: []
      - eval_time: 10m
        alertname: StellarContainerdDown
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarcontainerddown'
              summary: 'containerd does not answer on a'
  - name: StellarEventsSlow
    interval: 1m
    input_series:
      - {series: 'stellar_event_lag_seconds_bucket{instance="a", job="stellar", le="0.05"}', values: '0+0x2000'}
      - {series: 'stellar_event_lag_seconds_bucket{instance="a", job="stellar", le="2"}', values: '0+60x2000'}
      - {series: 'stellar_event_lag_seconds_bucket{instance="a", job="stellar", le="+Inf"}', values: '0+60x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarEventsSlow
        exp_alerts: []
      - eval_time: 27m
        alertname: StellarEventsSlow
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellareventsslow'
              summary: 'events of containerd come 1.98s late on a'
  - name: StellarRepairs
    interval: 1m
    input_series:
      - {series: 'stellar_repairs_total{instance="a", job="stellar", what="route"}', values: '0x5 0+2x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarRepairs
        exp_alerts: []
      - eval_time: 23m
        alertname: StellarRepairs
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning', what: 'route'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarrepairs'
              summary: 'somebody keeps changing a route of Stellar on a'
  - name: StellarSubnetNearlyFull
    interval: 1m
    input_series:
      - {series: 'stellar_ipam_addresses{instance="a", job="stellar", state="free"}', values: '1000x5 10x2000'}
      - {series: 'stellar_ipam_addresses{instance="a", job="stellar", state="attached"}', values: '10x5 990x2000'}
      - {series: 'stellar_ipam_addresses{instance="a", job="stellar", state="cooling"}', values: '0x2005'}
      - {series: 'stellar_ipam_addresses{instance="a", job="stellar", state="reserved"}', values: '3x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarSubnetNearlyFull
        exp_alerts: []
      - eval_time: 18m
        alertname: StellarSubnetNearlyFull
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning', state: 'free'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarsubnetnearlyfull'
              summary: '1% of the addresses of a are free'
  - name: StellarNetworkNearlyFull
    interval: 1m
    input_series:
      - {series: 'stellar_ipam_subnets{instance="a", job="stellar", state="free"}', values: '1000x5 10x2000'}
      - {series: 'stellar_ipam_subnets_capacity{instance="a", job="stellar"}', values: '1024x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarNetworkNearlyFull
        exp_alerts: []
      - eval_time: 18m
        alertname: StellarNetworkNearlyFull
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning', state: 'free'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarnetworknearlyfull'
              summary: '0.9766% of the subnets are free'
  - name: StellarProvisionalLeases
    interval: 1m
    input_series:
      - {series: 'stellar_ipam_provisional_leases{instance="a", job="stellar"}', values: '0x5 4x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarProvisionalLeases
        exp_alerts: []
      - eval_time: 18m
        alertname: StellarProvisionalLeases
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarprovisionalleases'
              summary: '4 addresses of a are not replicated'
  - name: StellarAddressesLeaked
    interval: 1m
    input_series:
      - {series: 'stellar_ipam_leaks{instance="a", job="stellar"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarAddressesLeaked
        exp_alerts: []
      - eval_time: 68m
        alertname: StellarAddressesLeaked
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellaraddressesleaked'
              summary: '1 addresses of a belong to nobody'
  - name: StellarNoNewAddresses
    interval: 1m
    input_series:
      - {series: 'stellar_ipam_halted{instance="a", job="stellar"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarNoNewAddresses
        exp_alerts: []
      - eval_time: 9m
        alertname: StellarNoNewAddresses
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarnonewaddresses'
              summary: 'a hands out no address'
  - name: StellarQuarantine
    interval: 1m
    input_series:
      - {series: 'stellar_ipam_subnets{instance="a", job="stellar", state="quarantined"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarQuarantine
        exp_alerts: []
      - eval_time: 1448m
        alertname: StellarQuarantine
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'info', state: 'quarantined'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarquarantine'
              summary: '1 subnets are in quarantine'
  - name: StellarReclaiming
    interval: 1m
    input_series:
      - {series: 'stellar_reclaiming{instance="a", job="stellar"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarReclaiming
        exp_alerts: []
      - eval_time: 68m
        alertname: StellarReclaiming
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarreclaiming'
              summary: 'no subnet is handed out since a restore'
  - name: StellarRoutesWrong
    interval: 1m
    input_series:
      - {series: 'stellar_routes{instance="a", job="stellar", state="ok"}', values: '5x2005'}
      - {series: 'stellar_routes{instance="a", job="stellar", state="conflict"}', values: '0x5 2x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarRoutesWrong
        exp_alerts: []
      - eval_time: 10m
        alertname: StellarRoutesWrong
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical', state: 'conflict'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarrouteswrong'
              summary: '2 routes of a are conflict'
  - name: StellarHostCondition
    interval: 1m
    input_series:
      - {series: 'stellar_route_conditions{instance="a", job="stellar", condition="rp_filter"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarHostCondition
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarHostCondition
        exp_alerts:
          - exp_labels: {condition: 'rp_filter', instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarhostcondition'
              summary: 'rp_filter on a may lose packets'
  - name: StellarRouteSyncFails
    interval: 1m
    input_series:
      - {series: 'stellar_route_sync_duration_seconds_count{instance="a", job="stellar", result="error"}', values: '0x5 0+2x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarRouteSyncFails
        exp_alerts: []
      - eval_time: 19m
        alertname: StellarRouteSyncFails
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarroutesyncfails'
              summary: 'routes cannot be written on a'
  - name: StellarNoLeader
    interval: 1m
    input_series:
      - {series: 'stellar_raft_has_leader{instance="a", job="stellar"}', values: '1x5 0x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarNoLeader
        exp_alerts: []
      - eval_time: 9m
        alertname: StellarNoLeader
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarnoleader'
              summary: 'a knows no leader'
  - name: StellarLeaderChanges
    interval: 1m
    input_series:
      - {series: 'stellar_raft_term{instance="a", job="stellar"}', values: '3x5 4+1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarLeaderChanges
        exp_alerts: []
      - eval_time: 21m
        alertname: StellarLeaderChanges
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarleaderchanges'
              summary: 'the leader changes again and again'
  - name: StellarPeerSilent
    interval: 1m
    input_series:
      - {series: 'stellar_raft_peers_silent{instance="a", job="stellar"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarPeerSilent
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarPeerSilent
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarpeersilent'
              summary: '1 nodes do not answer the leader'
  - name: StellarTooFewVoters
    interval: 1m
    input_series:
      - {series: 'stellar_raft_peers{instance="a", job="stellar", voter="true"}', values: '3x5 1x2000'}
      - {series: 'stellar_nodes{instance="a", job="stellar", status="ready"}', values: '3x2005'}
      - {series: 'stellar_nodes{instance="a", job="stellar", status="draining"}', values: '0x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarTooFewVoters
        exp_alerts: []
      - eval_time: 68m
        alertname: StellarTooFewVoters
        exp_alerts:
          - exp_labels: {job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellartoofewvoters'
              summary: 'the cluster has 1 voters'
  - name: StellarReplicaStopped
    interval: 1m
    input_series:
      - {series: 'stellar_raft_fsm_failed{instance="a", job="stellar"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarReplicaStopped
        exp_alerts: []
      - eval_time: 9m
        alertname: StellarReplicaStopped
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarreplicastopped'
              summary: 'the replica of a has stopped'
  - name: StellarReplicaBehind
    interval: 1m
    input_series:
      - {series: 'stellar_raft_commit_index{instance="a", job="stellar"}', values: '10x5 5000x2000'}
      - {series: 'stellar_raft_applied_index{instance="a", job="stellar"}', values: '10x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarReplicaBehind
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarReplicaBehind
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarreplicabehind'
              summary: 'a has 4990 entries to apply'
  - name: StellarNodeFenced
    interval: 1m
    input_series:
      - {series: 'stellar_node_fenced{instance="a", job="stellar"}', values: '0x5 1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarNodeFenced
        exp_alerts: []
      - eval_time: 9m
        alertname: StellarNodeFenced
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarnodefenced'
              summary: 'a is no member any more'
  - name: StellarLeaderSilence
    interval: 1m
    input_series:
      - {series: 'stellar_leader_silence_seconds{instance="a", job="stellar"}', values: '0x5 4000x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarLeaderSilence
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarLeaderSilence
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarleadersilence'
              summary: 'a has heard no leader for 1h 6m 40s'
  - name: StellarFollowerAlone
    interval: 1m
    input_series:
      - {series: 'stellar_follow_connected{instance="a", job="stellar"}', values: '1x5 0x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarFollowerAlone
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarFollowerAlone
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarfolloweralone'
              summary: 'a follows no control node'
  - name: StellarFollowerBehind
    interval: 1m
    input_series:
      - {series: 'stellar_follow_behind{instance="a", job="stellar"}', values: '0x5 2500x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarFollowerBehind
        exp_alerts: []
      - eval_time: 13m
        alertname: StellarFollowerBehind
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarfollowerbehind'
              summary: 'a is 2500 entries behind the control node that it follows'
  - name: StellarFollowersCut
    interval: 1m
    input_series:
      - {series: 'stellar_followers_cut_total{instance="a", job="stellar"}', values: '0x5 0+1x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarFollowersCut
        exp_alerts: []
      - eval_time: 16m
        alertname: StellarFollowersCut
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarfollowerscut'
              summary: 'a keeps cutting off followers that read too slowly'
  - name: StellarPeerRequestsFail
    interval: 1m
    input_series:
      - {series: 'stellar_peer_requests_total{instance="a", job="stellar", node="b", result="unreachable"}', values: '0x5 0+60x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarPeerRequestsFail
        exp_alerts: []
      - eval_time: 24m
        alertname: StellarPeerRequestsFail
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', node: 'b', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarpeerrequestsfail'
              summary: 'a does not reach node b'
  - name: StellarCertificateExpires
    interval: 1m
    input_series:
      - {series: 'stellar_certificate_expiry_timestamp_seconds{instance="a", job="stellar"}', values: '610000x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarCertificateExpires
        exp_alerts: []
      - eval_time: 152m
        alertname: StellarCertificateExpires
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarcertificateexpires'
              summary: 'the certificate of a ends in 6d 22h 54m 40s'
  - name: StellarCAExpires
    interval: 1m
    input_series:
      - {series: 'stellar_ca_expiry_timestamp_seconds{instance="a", job="stellar"}', values: '5184600x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarCAExpires
        exp_alerts: []
      - eval_time: 73m
        alertname: StellarCAExpires
        exp_alerts:
          - exp_labels: {job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellarcaexpires'
              summary: 'the cluster''s CA ends in 59d 22h 57m 0s'
  - name: StellarDiskFailed
    interval: 1m
    input_series:
      - {series: 'stellar_raft_disk_failed{instance="a", job="stellar"}', values: '0x5 1x2000'}
      - {series: 'stellar_journal_fsync_errors_total{instance="a", job="stellar"}', values: '0x2005'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarDiskFailed
        exp_alerts: []
      - eval_time: 9m
        alertname: StellarDiskFailed
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'critical'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellardiskfailed'
              summary: 'the disk of a fails'
  - name: StellarDiskSlow
    interval: 1m
    input_series:
      - {series: 'stellar_journal_fsync_duration_seconds_bucket{instance="a", job="stellar", le="0.05"}', values: '0+0x2000'}
      - {series: 'stellar_journal_fsync_duration_seconds_bucket{instance="a", job="stellar", le="2"}', values: '0+60x2000'}
      - {series: 'stellar_journal_fsync_duration_seconds_bucket{instance="a", job="stellar", le="+Inf"}', values: '0+60x2000'}
    alert_rule_test:
      - eval_time: 3m
        alertname: StellarDiskSlow
        exp_alerts: []
      - eval_time: 27m
        alertname: StellarDiskSlow
        exp_alerts:
          - exp_labels: {instance: 'a', job: 'stellar', severity: 'warning'}
            exp_annotations:
              runbook: '/usr/share/doc/stellar/metrics.md#stellardiskslow'
              summary: 'an fsync takes 1.98s on a'
