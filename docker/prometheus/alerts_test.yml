# promtool test rules: checks that the alerts fire when they should, and not before.
rule_files: [alerts.yml]
evaluation_interval: 2s
group_eval_order: [subak-page, subak-ticket]
tests:
  - name: a sum that is over while capacity moves is no alarm, one that stays over is
    interval: 2s
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'up{job="subak", pop="fra"}', values: "1x70"}
      - {series: 'budget_limit_rate{budget="origin", pop="ams"}', values: "600x60"}
      - {series: 'budget_limit_rate{budget="origin", pop="fra"}', values: "600x60"}
      - {series: 'budget_share_rate{budget="origin", pop="ams"}', values: "300x20 400x40"}
      - {series: 'budget_share_rate{budget="origin", pop="fra"}', values: "300 400 300x58"}
      - {series: 'budget_borrowed_rate{budget="origin", pop="ams"}', values: "0x60"}
      - {series: 'budget_borrowed_rate{budget="origin", pop="fra"}', values: "0x60"}
      - {series: 'budget_lent_rate{budget="origin", pop="ams"}', values: "0x60"}
      - {series: 'budget_lent_rate{budget="origin", pop="fra"}', values: "0x60"}
      - {series: 'budget_taken_over_rate{budget="origin", pop="ams"}', values: "0x60"}
      - {series: 'budget_taken_over_rate{budget="origin", pop="fra"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 36s, alertname: SubakOverBudget, exp_alerts: []}
      - {eval_time: 60s, alertname: SubakOverBudget, exp_alerts: []}
      - eval_time: 76s
        alertname: SubakOverBudget
        exp_alerts:
          - exp_labels: {severity: page, budget: origin}
            exp_annotations:
              summary: "Budget origin: the nodes enforce 700 units/s together, more than its limit"
              description: "This must not happen. Look for two processes of one name (budget_node_alarm), or two clusters that spend one budget; keep the logs and subak status --json of all nodes."
  - name: a loan that goes back and forth, and that every scrape finds at its borrower, is no alarm
    interval: 2s
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'up{job="subak", pop="fra"}', values: "1x70"}
      - {series: 'budget_limit_rate{budget="origin", pop="ams"}', values: "600x60"}
      - {series: 'budget_limit_rate{budget="origin", pop="fra"}', values: "600x60"}
      - {series: 'budget_share_rate{budget="origin", pop="ams"}', values: "550x60"}
      - {series: 'budget_share_rate{budget="origin", pop="fra"}', values: "550x60"}
      - {series: 'budget_borrowed_rate{budget="origin", pop="ams"}', values: "250x60"}
      - {series: 'budget_borrowed_rate{budget="origin", pop="fra"}', values: "250x60"}
      - {series: 'budget_lent_rate{budget="origin", pop="ams"}', values: "0x60"}
      - {series: 'budget_lent_rate{budget="origin", pop="fra"}', values: "0x60"}
      - {series: 'budget_taken_over_rate{budget="origin", pop="ams"}', values: "0x60"}
      - {series: 'budget_taken_over_rate{budget="origin", pop="fra"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 76s, alertname: SubakOverBudget, exp_alerts: []}
  - name: a node without peers is told, one that is meant to be alone is not
    interval: 2s
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'up{job="subak", pop="solo"}', values: "1x70"}
      - {series: 'up{job="subak", pop="fra"}', values: "1x70"}
      - {series: 'budget_node_live_members{pop="ams"}', values: "5x10 1x30"}
      - {series: 'budget_node_join_state{state="alone", pop="ams"}', values: "0x40"}
      - {series: 'budget_node_live_members{pop="solo"}', values: "1x40"}
      - {series: 'budget_node_join_state{state="alone", pop="solo"}', values: "1x40"}
      - {series: 'budget_node_live_members{pop="fra"}', values: "2x40"}
      - {series: 'budget_node_join_state{state="alone", pop="fra"}', values: "0x40"}
    alert_rule_test:
      - {eval_time: 40s, alertname: SubakIsolated, exp_alerts: []}
      - eval_time: 60s
        alertname: SubakIsolated
        exp_alerts:
          - exp_labels: {severity: page, pop: ams}
            exp_annotations:
              summary: "ams receives nothing from its peers"
              description: "It serves at most its own base, and cannot lend or borrow. Check the path to gossip port 7946, UDP and TCP."
  - name: nodes that count on fewer than there are say so
    interval: 2s
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x60"}
      - {series: 'up{job="subak", pop="fra"}', values: "0x60"}
      - {series: 'up{job="subak", pop="iad"}', values: "1x60"}
      - {series: 'budget_node_live_members{pop="ams"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 50s, alertname: SubakFewerMembers, exp_alerts: []}
      - eval_time: 70s
        alertname: SubakFewerMembers
        exp_alerts:
          - exp_labels: {severity: ticket, pop: ams}
            exp_annotations:
              summary: "ams sees only 1 live nodes"
              description: "It cannot borrow from the missing nodes. subak members lists them."
      - eval_time: 50s
        alertname: SubakNodeDown
        exp_alerts:
          - exp_labels: {severity: page, job: subak, pop: fra}
            exp_annotations:
              summary: "fra does not answer"
              description: "Start it with its data directory, or check the path to its admin address. Only if it has stopped and will not return: subak forget fra."
  - name: a drifting clock and views that differ for long are told
    interval: 2s
    input_series:
      - {series: 'up{job="subak", pop="gru"}', values: "1x70"}
      - {series: 'budget_node_alarm{kind="clock", pop="gru"}', values: "0x5 1x60"}
      - {series: 'budget_node_alarm{kind="twin", pop="gru"}', values: "0x65"}
      - {series: 'budget_node_view_digests{pop="gru"}', values: "1 2 1 2x62"}
    alert_rule_test:
      - eval_time: 30s
        alertname: SubakAlarm
        exp_alerts:
          - exp_labels: {severity: page, kind: clock}
            exp_annotations:
              summary: "Alarm clock needs an operator at gru"
              description: "subak status there says what it is and what to do."
      - {eval_time: 60s, alertname: SubakViewsDiffer, exp_alerts: []}
      - eval_time: 80s
        alertname: SubakViewsDiffer
        exp_alerts:
          - exp_labels: {severity: ticket, pop: gru}
            exp_annotations:
              summary: "gru sees 2 different views among its live peers"
              description: "The nodes work from different demand, so capacity is not where it should be. It is safe. Look for loss between them."
  - name: a key table that fills up and unresponsive key owners raise alerts
    interval: 1m
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'up{job="subak", pop="fra"}', values: "1x70"}
      - {series: 'budget_key_table_counts{table="default", pop="ams"}', values: "900x12"}
      - {series: 'budget_key_table_counts{table="strict", pop="ams"}', values: "700x12"}
      - {series: 'budget_key_table_max_counts{pop="ams"}', values: "1000x12"}
      - {series: 'budget_key_unanswered_total{pop="ams"}', values: "0+120x12"}
      - {series: 'budget_key_unanswered_total{pop="fra"}', values: "0+6x12"}
    alert_rule_test:
      - eval_time: 11m
        alertname: SubakKeyTableFilling
        exp_alerts:
          - exp_labels: {severity: ticket, table: default, pop: ams}
            exp_annotations:
              summary: "ams: the default table of keys is over 80 % full"
              description: "When it is full, keys that have used little are forgotten, and a strict limit refuses new keys. Raise node.key_table and reload."
      - eval_time: 11m
        alertname: SubakKeyHomesSilent
        exp_alerts:
          - exp_labels: {severity: ticket, pop: ams}
            exp_annotations:
              summary: "ams decides 2 requests/s without a response from their key's owner"
              description: "Such keys can exceed their limit, or are refused if it is strict. Look for lost UDP packets, a node that lacks CPU, or callers with very short timeouts."
  - name: idle capacity is told once, in the words of the larger side
    interval: 1m
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'up{job="subak", pop="sin"}', values: "1x70"}
      - {series: 'budget_idle_rate{budget="api", pop="ams"}', values: "125x5"}
      - {series: 'budget_idle_rate{budget="api", pop="sin"}', values: "375x5"}
      - {series: 'budget_idle_since_timestamp_seconds{budget="api", pop="ams", words="125/s idle: sin is down", fix="Start sin"}', values: "1x5"}
      - {series: 'budget_idle_since_timestamp_seconds{budget="api", pop="sin", words="375/s idle: ams is down", fix="Start ams"}', values: "1x5"}
    alert_rule_test:
      - {eval_time: 1m, alertname: SubakCapacityIdle, exp_alerts: []}
      - eval_time: 3m
        alertname: SubakCapacityIdle
        exp_alerts:
          - exp_labels: {severity: ticket, budget: api}
            exp_annotations:
              summary: "Budget api: 125 units/s cannot be used"
              description: "125/s idle: sin is down. Start sin "
  - name: an origin that takes less than the limit is told, and pages nobody
    interval: 1m
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'up{job="subak", pop="sin"}', values: "1x70"}
      - {series: 'budget_adapt_factor_ratio{budget="api", pop="ams"}', values: "0.4x12"}
      - {series: 'budget_adapt_factor_ratio{budget="api", pop="sin"}', values: "0.41x12"}
      - {series: 'budget_adapt_factor_ratio{budget="web", pop="ams"}', values: "1x12"}
      - {series: 'budget_adapt_since_timestamp_seconds{budget="api", pop="ams", why="queueing"}', values: "60x12"}
      - {series: 'budget_node_alarm{pop="ams", kind="throttled"}', values: "1x12"}
    alert_rule_test:
      - {eval_time: 9m, alertname: SubakLimitLowered, exp_alerts: []}
      - {eval_time: 9m, alertname: SubakAlarm, exp_alerts: []}
      - eval_time: 11m
        alertname: SubakLimitLowered
        exp_alerts:
          - exp_labels: {severity: ticket, budget: api}
            exp_annotations:
              summary: "Budget api: the origin takes only 40% of the limit"
              description: "Reason: queueing, since 1970-01-01 00:01:00 +0000 UTC. Repair the origin, or lower the limit if this is to last."
      - eval_time: 6m
        alertname: SubakOriginThrottles
        exp_alerts:
          - exp_labels: {severity: ticket, pop: ams, kind: throttled}
            exp_annotations:
              summary: "ams: the origin throttles admitted requests"
              description: "The origin can handle less than the limit. subak status names the budget: set adapt: true on it, or lower its limit."
  - name: a file that is not in force is told
    interval: 1m
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'budget_config_last_reload_successful{pop="ams"}', values: "0x62"}
      - {series: 'budget_config_restart_needed{pop="ams"}', values: "1x62"}
      - {series: 'budget_config_file_differs{pop="ams"}', values: "1x62"}
    alert_rule_test:
      - {eval_time: 1m, alertname: SubakReloadFailed, exp_alerts: []}
      - eval_time: 3m
        alertname: SubakReloadFailed
        exp_alerts:
          - exp_labels: {severity: ticket, pop: ams}
            exp_annotations:
              summary: "ams: the configuration file is not in force"
              description: "The last good one stays, but a restart may fail. subak status on it says why."
      - {eval_time: 1m, alertname: SubakRestartNeeded, exp_alerts: []}
      - eval_time: 61m
        alertname: SubakRestartNeeded
        exp_alerts:
          - exp_labels: {severity: ticket, pop: ams}
            exp_annotations:
              summary: "ams: changed settings wait for a restart"
              description: "subak status on it names them."
      - {eval_time: 1m, alertname: SubakFileDiffers, exp_alerts: []}
      - eval_time: 61m
        alertname: SubakFileDiffers
        exp_alerts:
          - exp_labels: {severity: ticket, pop: ams}
            exp_annotations:
              summary: "ams: the nodes and budgets that it last loaded from its file are not those in force"
              description: "The next edit of them would undo what was applied since. subak status on it shows the difference."

  - name: takeover and automatic membership
    interval: 1m
    input_series:
      - {series: 'up{job="subak", pop="sin"}', values: "1x70"}
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'budget_given_up_rate{pop="sin",budget="origin"}', values: "500x12"}
      - {series: 'budget_taken_over_rate{pop="ams",budget="origin"}', values: "500x12"}
      - {series: 'budget_portion_rate{pop="ams",budget="origin",peer="sin"}', values: "500x12"}
      - {series: 'budget_node_roster_stuck{pop="sin"}', values: "1x12"}
      - {series: 'budget_node_fenced_total{pop="sin"}', values: "0x5 1x6"}
    alert_rule_test:
      - eval_time: 11m
        alertname: SubakNoMajority
        exp_alerts:
          - exp_labels: {severity: page, pop: sin, budget: origin}
            exp_annotations:
              summary: "sin has given up 500 units/s of budget origin"
              description: "It does not reach a majority, so the others may be using that part. Check its network; subak members on it shows which peers it receives data from."
      - eval_time: 11m
        alertname: SubakRosterStuck
        exp_alerts:
          - exp_labels: {severity: page, pop: sin}
            exp_annotations:
              summary: "sin reports that no node can join or leave"
              description: "If no other node reports this, it is cut off: check its network. Otherwise subak status says what to do."
      - eval_time: 11m
        alertname: SubakTakenOver
        exp_alerts:
          - exp_labels: {severity: ticket, budget: origin}
            exp_annotations:
              summary: "Budget origin: 500 units/s of absent nodes are used by the others"
              description: "sin is absent. Absent nodes cast no votes: start them. Only if they have stopped and will not return: subak forget."
      - eval_time: 11m
        alertname: SubakFenced
        exp_alerts:
          - exp_labels: {severity: ticket, pop: sin}
            exp_annotations:
              summary: "sin was cut off for longer than membership.remove_after"
              description: "It admits nothing until it reaches most members again. Check its network and its CPU."
  - name: without a label pop, nodes are named and told apart by their addresses
    interval: 2s
    input_series:
      - {series: 'up{job="subak", instance="n2:7947"}', values: "1x70"}
      - {series: 'up{job="subak", instance="solo:7947"}', values: "1x70"}
      - {series: 'up{job="subak", instance="n1:7947"}', values: "0x40"}
      - {series: 'budget_node_live_members{job="subak", instance="n2:7947"}', values: "1x40"}
      - {series: 'budget_node_join_state{job="subak", state="alone", instance="n2:7947"}', values: "0x40"}
      - {series: 'budget_node_live_members{job="subak", instance="solo:7947"}', values: "1x40"}
      - {series: 'budget_node_join_state{job="subak", state="alone", instance="solo:7947"}', values: "1x40"}
    alert_rule_test:
      - eval_time: 60s
        alertname: SubakNodeDown
        exp_alerts:
          - exp_labels: {severity: page, job: subak, instance: "n1:7947"}
            exp_annotations:
              summary: "n1:7947 does not answer"
              description: "Start it with its data directory, or check the path to its admin address. Only if it has stopped and will not return: subak forget NAME."
      - eval_time: 60s
        alertname: SubakIsolated
        exp_alerts:
          - exp_labels: {severity: page, job: subak, instance: "n2:7947"}
            exp_annotations:
              summary: "n2:7947 receives nothing from its peers"
              description: "It serves at most its own base, and cannot lend or borrow. Check the path to gossip port 7946, UDP and TCP."
  - name: a job with another name is reported, because it silences other alerts
    interval: 1m
    input_series:
      - {series: 'budget_node_info{job="subak", instance="n1:7947"}', values: "1x10"}
      - {series: 'budget_node_info{job="limiter", instance="n2:7947"}', values: "1x10"}
    alert_rule_test:
      - eval_time: 6m
        alertname: SubakOtherJobName
        exp_alerts:
          - exp_labels: {severity: ticket, job: limiter}
            exp_annotations:
              summary: "Nodes are scraped under the job limiter, so no alert fires when one of them is down"
              description: "Name the job subak, or change that name in all rules."
  - name: a second failure pages again, even if it comes and goes
    interval: 10s
    input_series:
      - {series: 'up{job="subak", pop="ams"}', values: "1x70"}
      - {series: 'budget_node_peer_unreachable{pop="ams", side="ams, fra", peer="sin"}', values: "1x11 stale"}
      - {series: 'budget_node_peer_unreachable{pop="ams", side="ams", peer="sin"}', values: "_x12 1x12"}
      - {series: 'budget_node_peer_unreachable{pop="ams", side="ams", peer="fra"}', values: "_x12 1 stale 1 stale 1 stale 1"}
    alert_rule_test:
      - eval_time: 1m
        alertname: SubakUnreachable
        exp_alerts:
          - exp_labels: {severity: page, nodes: 1}
            exp_annotations:
              summary: "ams, fra cannot reach sin. "
              description: &repair "A node that is only cut off keeps serving. Repair the network (UDP and TCP on the gossip port), or start what is down, with its data directory."
      - eval_time: 164s
        alertname: SubakUnreachable
        exp_alerts:
          - exp_labels: {severity: page, nodes: 2}
            exp_annotations:
              summary: "ams cannot reach fra, sin. "
              description: *repair
  - name: a node that is down keeps its cluster, and only its own peers' report replaces its page
    interval: 10s
    input_series:
      - {series: 'up{job="subak", instance="p1"}', values: "1 0x40"}
      - {series: 'up{job="subak", instance="s1"}', values: "1 0x40"}
      - {series: 'budget_node_info{job="subak", instance="p1", node="ams", cluster="production"}', values: "1 stale"}
      - {series: 'budget_node_info{job="subak", instance="s1", node="ams", cluster="staging"}', values: "1 stale"}
      - {series: 'budget_node_info{job="subak", instance="s2", node="fra", cluster="staging"}', values: "1x41"}
      - {series: 'budget_node_peer_unreachable{job="subak", instance="s2", side="fra", peer="ams"}', values: "1x41"}
    alert_rule_test:
      - eval_time: 6m
        alertname: SubakNodeDown
        exp_alerts:
          - exp_labels: {severity: page, job: subak, instance: p1, subak_cluster: production}
            exp_annotations:
              summary: "p1 does not answer"
              description: "Start it with its data directory, or check the path to its admin address. Only if it has stopped and will not return: subak forget NAME."
  - name: an address that moves to another cluster is in that one only, until it is no target
    interval: 10s
    input_series:
      - {series: 'up{job="subak", instance="n1"}', values: "1 1 1 1 0 0 stale"}
      - {series: 'budget_node_info{job="subak", instance="n1", cluster="production"}', values: "1 1 stale"}
      - {series: 'budget_node_info{job="subak", instance="n1", cluster="staging"}', values: "_ _ 1 1 stale"}
    promql_expr_test:
      - {expr: "subak:node", eval_time: 50s, exp_samples: [{labels: 'subak:node{instance="n1", subak_cluster="staging"}', value: 1}]}
      - {expr: "subak:node", eval_time: 70s, exp_samples: []}
