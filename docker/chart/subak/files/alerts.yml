# Alerts that page, and alerts that can wait.
# They name a node by its label pop, or else by the address at which it is scraped.
# Times suit a gossip.term of 3 s.
# An incident pages once: the rules for symptoms stay silent while the rule for their cause applies.
# Each rule looks at one cluster at a time, and names it in the label subak_cluster.
groups:
  - name: subak-page
    rules:
      # The recording rules come first in this group, so that pages use their latest values.
      # A node that is down keeps its last info for as long as it is a target.
      - record: subak:node_info
        expr: >-
          budget_node_info
          or on (pop, instance) (subak:node_info and on (pop, instance) up{job="subak"})
          or on (pop, instance) (last_over_time(budget_node_info[1d]) and on (pop, instance) up{job="subak"})
      # 1 for each target. Multiplying by it adds the label subak_cluster: the target's own, or else the node's
      # cluster.name, which Prometheus renames to exported_cluster if the target has a label cluster.
      # topk leaves one series for a renamed node, because a second would make every other rule fail.
      - record: subak:node
        expr: >-
          topk by (pop, instance) (1, group by (pop, instance, node, subak_cluster) (
          subak:node_info{subak_cluster!=""}
          or on (pop, instance) label_replace(subak:node_info{exported_cluster!=""}, "subak_cluster", "$1", "exported_cluster", "(.*)")
          or on (pop, instance) label_replace(subak:node_info, "subak_cluster", "$1", "cluster", "(.*)")
          or on (pop, instance) up{job="subak"}))
      - record: subak:up
        expr: up{job="subak"} * on (pop, instance) group_left (subak_cluster) subak:node
      - record: subak:peer_unreachable
        expr: budget_node_peer_unreachable * on (pop, instance) group_left (subak_cluster) subak:node
      - record: subak:disk_failing
        expr: budget_node_disk_failing * on (pop, instance) group_left (subak_cluster) subak:node
      - record: subak:alarm
        expr: budget_node_alarm * on (pop, instance) group_left (subak_cluster) subak:node == 1

      # Nodes are not scraped at the same time, so capacity that moves between them would count twice.
      # Here a loan counts at its lender, and a base at its own node, whichever node uses them.
      # The wait covers a change of weights between two scrapes.
      - alert: SubakOverBudget
        expr: >-
          sum by (subak_cluster, budget) ((budget_share_rate - budget_borrowed_rate + budget_lent_rate - budget_taken_over_rate) * on (pop, instance) group_left (subak_cluster) subak:node)
          > 1.001 * max by (subak_cluster, budget) (budget_limit_rate * on (pop, instance) group_left (subak_cluster) subak:node)
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "Budget {{ $labels.budget }}: the nodes enforce {{ $value | humanize }} units/s together, more than its limit"
          description: "This must not happen. Look for two processes of one name (budget_node_alarm), or two clusters that spend one budget; keep the logs and subak status --json of all nodes."
      # One page for a partition, a crash or a pause. The label nodes counts the nodes that some peer
      # cannot reach, so that a further failure pages again. It looks a minute back, so that a flapping
      # link does not restart the wait. A node whose disk fails may fall silent, and has its own page.
      - alert: SubakUnreachable
        expr: >-
          count_values by (subak_cluster) ("nodes", count by (subak_cluster) (count by (subak_cluster, peer)
          (max_over_time(budget_node_peer_unreachable[1m]) * on (pop, instance) group_left (subak_cluster) subak:node)))
          and on (subak_cluster) (subak:peer_unreachable unless on (subak_cluster, peer) subak:disk_failing)
        for: 20s
        labels: {severity: page}
        annotations:
          summary: >-
            {{ range printf "count by (side) (subak:peer_unreachable{subak_cluster=%q})" $labels.subak_cluster | query | sortByLabel "side" -}}
            {{ .Labels.side }} cannot reach
            {{- range $i, $p := printf "count by (peer) (subak:peer_unreachable{subak_cluster=%q,side=%q})" $labels.subak_cluster .Labels.side | query | sortByLabel "peer" -}}
            {{ if $i }},{{ end }} {{ $p.Labels.peer }}{{ end }}. {{ end }}
          description: >-
            {{ range printf "subak:up{subak_cluster=%q} == 0" $labels.subak_cluster | query | sortByLabel "instance" -}}
            Prometheus cannot reach {{ or .Labels.pop .Labels.instance }} either. {{ end -}}
            A node that is only cut off keeps serving. Repair the network (UDP and TCP on the gossip port), or start what is down, with its data directory.
      # The node has stopped gracefully, has no peers, or only its admin address is out of reach.
      - alert: SubakNodeDown
        expr: >-
          subak:up == 0 unless on (pop, instance)
          (subak:node and on (subak_cluster, node) label_replace(subak:peer_unreachable, "node", "$1", "peer", "(.*)"))
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} does not answer"
          description: "Start it with its data directory, or check the path to its admin address. Only if it has stopped and will not return: subak forget {{ or $labels.pop `NAME` }}."
      - alert: SubakDiskFailing
        expr: count by (subak_cluster, peer) (subak:disk_failing)
        for: 10s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.peer }} cannot write to its data directory"
          description: "Free up space on that disk, or repair it, and keep the files in cluster.data_dir. Do not restart the node: it retries by itself."
      - alert: SubakNotReady
        expr: >-
          budget_node_ready * on (pop, instance) group_left (subak_cluster) subak:node == 0
          unless on (pop, instance) budget_node_cut_off == 1 unless on (pop, instance) budget_node_alarm{kind="disk"} == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} is not ready"
          description: "A start normally takes a few seconds. Run subak status on it to see what it waits for."
      # This covers nodes whose peers have all stopped, and which therefore lack the alarm unreachable.
      - alert: SubakIsolated
        expr: >-
          budget_node_live_members * on (pop, instance) group_left (subak_cluster) subak:node == 1
          unless on (pop, instance) budget_node_join_state{state="alone"} == 1 unless on (pop, instance) budget_node_cut_off == 1 unless on (pop, instance) budget_node_alarm{kind="disk"} == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} receives nothing from its peers"
          description: "It serves at most its own base, and cannot lend or borrow. Check the path to gossip port 7946, UDP and TCP."
      - alert: SubakNoMajority
        expr: >-
          budget_given_up_rate * on (pop, instance) group_left (subak_cluster) subak:node > 0
          unless on (pop, instance) budget_node_cut_off == 1 unless on (pop, instance) budget_node_alarm{kind="disk"} == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} has given up {{ $value | humanize }} units/s of budget {{ $labels.budget }}"
          description: "It does not reach a majority, so the others may be using that part. Check its network; subak members on it shows which peers it receives data from."
      - alert: SubakRosterStuck
        expr: >-
          budget_node_roster_stuck * on (pop, instance) group_left (subak_cluster) subak:node == 1
          unless on (pop, instance) budget_node_cut_off == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} reports that no node can join or leave"
          description: "If no other node reports this, it is cut off: check its network. Otherwise subak status says what to do."
      # One page for each kind of alarm, because many are raised at every node.
      - alert: SubakAlarm
        expr: >-
          count by (subak_cluster, kind) (subak:alarm{kind!~"throttled|unreachable"}
          unless (subak:alarm{kind=~"key-minority|key-strict"} and on (subak_cluster) subak:peer_unreachable)
          unless (subak:alarm{kind=~"disk|key-disk|usage"} and on (pop, instance) subak:disk_failing))
        for: 10s
        labels: {severity: page}
        annotations:
          summary: >-
            Alarm {{ $labels.kind }} needs an operator at
            {{- range $i, $n := printf "subak:alarm{subak_cluster=%q,kind=%q}" $labels.subak_cluster $labels.kind | query | sortByLabel "instance" -}}
            {{ if $i }},{{ end }} {{ or $n.Labels.pop $n.Labels.instance }}{{ end }}
          description: "subak status there says what it is and what to do."
      - alert: SubakStandingStill
        expr: budget_node_loop_silent_seconds * on (pop, instance) group_left (subak_cluster) subak:node > 2
        for: 10s
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} has decided nothing for {{ $value | humanizeDuration }}"
          description: "It is starved of CPU, or broken: after ten seconds /healthz fails, and a restart helps."

  - name: subak-ticket
    rules:
      # One alert per budget, from the node that reports the least unusable capacity,
      # because an isolated node reports the capacity of all its peers.
      - alert: SubakCapacityIdle
        expr: >-
          min by (subak_cluster, budget) (budget_idle_rate * on (pop, instance) group_left (subak_cluster) subak:node) > 0
          unless on (subak_cluster) subak:peer_unreachable unless on (subak_cluster) subak:disk_failing unless on (subak_cluster) subak:up == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "Budget {{ $labels.budget }}: {{ $value | humanize }} units/s cannot be used"
          description: >-
            {{ range printf "budget_idle_since_timestamp_seconds and on (pop, instance, budget) bottomk(1, budget_idle_rate{budget=%q} and on (pop, instance) subak:node{subak_cluster=%q})" $labels.budget $labels.subak_cluster | query -}}
            {{ .Labels.words }}. {{ .Labels.fix }} {{ end }}
      - alert: SubakTakenOver
        expr: >-
          sum by (subak_cluster, budget) (budget_taken_over_rate * on (pop, instance) group_left (subak_cluster) subak:node) > 0
          unless on (subak_cluster) subak:peer_unreachable unless on (subak_cluster) subak:disk_failing unless on (subak_cluster) subak:up == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Budget {{ $labels.budget }}: {{ $value | humanize }} units/s of absent nodes are used by the others"
          description: >-
            {{ range printf "sum by (peer) (budget_portion_rate{budget=%q} and on (pop, instance) subak:node{subak_cluster=%q})" $labels.budget $labels.subak_cluster | query -}}
            {{ .Labels.peer }} is absent. {{ end }}Absent nodes cast no votes: start them. Only if they have stopped and will not return: subak forget.
      - alert: SubakFenced
        expr: >-
          increase(budget_node_fenced_total[10m]) * on (pop, instance) group_left (subak_cluster) subak:node > 0
          unless on (pop, instance) budget_node_cut_off == 1
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} was cut off for longer than membership.remove_after"
          description: "It admits nothing until it reaches most members again. Check its network and its CPU."
      - alert: SubakReloadFailed
        expr: budget_config_last_reload_successful * on (pop, instance) group_left (subak_cluster) subak:node == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: the configuration file is not in force"
          description: "The last good one stays, but a restart may fail. subak status on it says why."
      - alert: SubakRestartNeeded
        expr: budget_config_restart_needed * on (pop, instance) group_left (subak_cluster) subak:node == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: changed settings wait for a restart"
          description: "subak status on it names them."
      - alert: SubakFileDiffers
        expr: budget_config_file_differs * on (pop, instance) group_left (subak_cluster) subak:node == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: the nodes and budgets that it last loaded from its file are not those in force"
          description: "The next edit of them would undo what was applied since. subak status on it shows the difference."
      - alert: SubakPeerSilent
        expr: >-
          budget_node_peer_age_seconds * on (pop, instance) group_left (subak_cluster) subak:node > 6
          unless on (subak_cluster) subak:peer_unreachable unless on (subak_cluster) subak:disk_failing unless on (subak_cluster) subak:up == 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} has received nothing from {{ $labels.peer }} for {{ $value | humanizeDuration }}"
          description: "Nothing can be borrowed between them. If both are up, it is the network between them, perhaps one way only."
      - alert: SubakOtherJobName
        expr: count by (subak_cluster, job) (budget_node_info{job!="subak"} * on (pop, instance) group_left (subak_cluster) subak:node)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Nodes are scraped under the job {{ $labels.job }}, so no alert fires when one of them is down"
          description: "Name the job subak, or change that name in all rules."
      - alert: SubakFewerMembers
        expr: >-
          budget_node_live_members * on (pop, instance) group_left (subak_cluster) subak:node
          < on (subak_cluster) group_left () count by (subak_cluster) (subak:up == 1)
          unless on (subak_cluster) subak:peer_unreachable unless on (subak_cluster) subak:disk_failing
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} sees only {{ $value }} live nodes"
          description: "It cannot borrow from the missing nodes. subak members lists them."
      - alert: SubakViewsDiffer
        expr: >-
          budget_node_view_digests * on (pop, instance) group_left (subak_cluster) subak:node > 1
          unless on (subak_cluster) subak:peer_unreachable unless on (subak_cluster) subak:disk_failing
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} sees {{ $value }} different views among its live peers"
          description: "The nodes work from different demand, so capacity is not where it should be. It is safe. Look for loss between them."
      - alert: SubakPeerClock
        expr: budget_clock_beyond_eps * on (pop, instance) group_left (subak_cluster) subak:node == 1
        for: 10s
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: the clock of {{ $labels.peer }} runs at another rate than protocol.eps allows"
          description: "The two do not lend to each other. If all peers look alike, the clock of {{ or $labels.pop $labels.instance }} is the wrong one."
      - alert: SubakNameUsedTwice
        expr: increase(budget_node_own_name_seen_total[10m]) * on (pop, instance) group_left (subak_cluster) subak:node > 0
        labels: {severity: ticket}
        annotations:
          summary: "Another process uses the name {{ or $labels.pop $labels.instance }}"
          description: "One of the two stops admitting requests. Stop the one that should not run."
      - alert: SubakEpochPending
        expr: >-
          budget_node_epoch_active * on (pop, instance) group_left (subak_cluster) subak:node == 0
          unless on (subak_cluster) subak:peer_unreachable
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: a change of budgets or nodes is not in force after five minutes"
          description: "subak change shows which node it waits for. Only if that node has stopped and will not return: subak forget it."
      - alert: SubakOriginFails
        expr: rate(budget_gate_backend_failures_total[1m]) * on (pop, instance) group_left (subak_cluster) subak:node > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: {{ $labels.backend }} fails {{ $value | humanize }} admitted requests/s"
          description: "Check the backend and the network path to it."
      - alert: SubakLimitLowered
        expr: min by (subak_cluster, budget) (budget_adapt_factor_ratio * on (pop, instance) group_left (subak_cluster) subak:node) < 0.9
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Budget {{ $labels.budget }}: the origin takes only {{ $value | humanizePercentage }} of the limit"
          description: >-
            {{ range printf "bottomk(1, budget_adapt_since_timestamp_seconds{budget=%q} and on (pop, instance) subak:node{subak_cluster=%q})" $labels.budget $labels.subak_cluster | query -}}
            Reason: {{ .Labels.why }}, since {{ .Value | humanizeTimestamp }}. {{ end }}Repair the origin, or lower the limit if this is to last.
      - alert: SubakOriginThrottles
        expr: subak:alarm{kind="throttled"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: the origin throttles admitted requests"
          description: "The origin can handle less than the limit. subak status names the budget: set adapt: true on it, or lower its limit."
      - alert: SubakKeyTableFilling
        expr: budget_key_table_counts / ignoring (table) group_left () budget_key_table_max_counts * on (pop, instance) group_left (subak_cluster) subak:node > 0.8
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }}: the {{ $labels.table }} table of keys is over 80 % full"
          description: "When it is full, keys that have used little are forgotten, and a strict limit refuses new keys. Raise node.key_table and reload."
      - alert: SubakKeyHomesSilent
        expr: >-
          rate(budget_key_unanswered_total[5m]) * on (pop, instance) group_left (subak_cluster) subak:node > 1
          unless on (subak_cluster) subak:peer_unreachable
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} decides {{ $value | humanize }} requests/s without a response from their key's owner"
          description: "Such keys can exceed their limit, or are refused if it is strict. Look for lost UDP packets, a node that lacks CPU, or callers with very short timeouts."
      - alert: SubakFrozen
        expr: budget_node_frozen * on (pop, instance) group_left (subak_cluster) subak:node == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.pop $labels.instance }} has been frozen for ten minutes"
          description: "It neither lends nor borrows. subak unfreeze ends that."
