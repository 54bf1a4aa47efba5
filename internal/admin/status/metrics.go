package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/model/api"
)

// Scrape is the input of the node's metrics: a status, plus the figures that must stay current
// while the decision loop is stalled.
type Scrape struct {
	api.Status
	Stalls            uint64
	Silent, Suspended time.Duration
	Limiters          gate.Budgets
}

// NewCollector returns the collector of the node's own metrics. No label value depends on client
// input.
func NewCollector(read func() *Scrape) prometheus.Collector {
	return &Collector[Scrape]{read, slices.Concat(nodeFamilies(), memberFamilies(), budgetFamilies(), adaptFamilies(), steeringFamilies())}
}

func nodeMetric(name, help string, value func(*Scrape) float64) Family[Scrape] {
	return Each(func(s *Scrape, f func(*Scrape, ...string)) { f(s) })(name, help, value)
}

func nodeFamilies() []Family[Scrape] {
	return []Family[Scrape]{
		NewFamily("node_info", "Always 1; the labels say which build and node this is.", func(s *Scrape, add Add) { add(1, s.Version, s.Node, s.Cluster) }, "version", "node", "cluster"),
		NewFamily("node_baseline", "1 if this node runs a baseline for comparisons instead of the real protocol; absent otherwise.", func(s *Scrape, add Add) {
			if s.Baseline != "" {
				add(1, s.Baseline)
			}
		}, "baseline"),
		nodeMetric("node_ready", "1 if the node should get traffic.", func(s *Scrape) float64 { return bit(s.Ready) }),
		nodeMetric("node_frozen", "1 while subak freeze stops this node from borrowing and lending.", func(s *Scrape) float64 { return bit(s.Frozen) }),
		NewFamily("node_join_state", "1 for the node's current join state, 0 for the others.", func(s *Scrape, add Add) {
			for _, j := range []api.JoinState{api.NeverJoined, api.Joined, api.LostPeers, api.Alone} {
				add(bit(s.Join == j), string(j))
			}
		}, "state"),
		NewFamily("node_epoch_active", "1 if the latest configuration version (epoch) that this node has adopted is in force.", func(s *Scrape, add Add) { add(bit(s.Epoch.Active), s.Epoch.Hash) }, "version"),
		nodeMetric("node_loop_stalls_total", "Times the node's decision loop, which processes gossip and updates shares, has stalled.", func(s *Scrape) float64 { return float64(s.Stalls) }),
		nodeMetric("node_loop_silent_seconds", "Time since the decision loop last ran.", func(s *Scrape) float64 { return s.Silent.Seconds() }),
		nodeMetric("node_clock_suspended_seconds_total", "Time that the machine has spent suspended since the node started.", func(s *Scrape) float64 { return s.Suspended.Seconds() }),
		nodeMetric("node_own_name_seen_total", "Times a peer reported another process with this node's name.", func(s *Scrape) float64 { return float64(s.Dropped["own_name_higher"]) }),
		NewFamily("node_dropped_total", "Packets that the decision loop dropped and actions that it could not complete, by reason. These drops cannot cause the limit to be exceeded.", func(s *Scrape, add Add) {
			for reason, n := range s.Dropped {
				add(float64(n), reason)
			}
		}, "reason"),
		NewFamily("node_alarm", "1 while an alarm of this kind is active. subak status shows the details.", readAlarms, "kind"),
		NewFamily("node_peer_unreachable", "1 for each member that the alarm unreachable names; absent otherwise. The label side lists this node and the members that it reaches.", readUnreachable, "peer", "side"),
		nodeMetric("node_cut_off", "1 while the alarm unreachable is active and this node reaches at most half of the members.", func(s *Scrape) float64 {
			return bit(slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmUnreachable && len(a.Side) <= len(a.Unreachable) }))
		}),
		NewFamily("node_disk_failing", "1 for each node, including this one, that is known to be unable to write to its data directory; absent otherwise.", readFailingDisks, "peer"),
		NewFamily("config_reloads_total", "Reloads of the node's configuration file, by result: success or failure. Reloads of the limits of an Envoy frontend with ratelimit are counted separately, in ratelimit_service_config_load_success and _error.", func(s *Scrape, add Add) {
			add(float64(s.Reload.Succeeded), "success")
			add(float64(s.Reload.Failed), "failure")
		}, "result"),
		nodeMetric("config_last_reload_successful", "0 if the last reload rejected the file, a part of it, or the limits of an Envoy frontend with ratelimit. The last valid configuration stays in force.", func(s *Scrape) float64 { return bit(len(s.Reload.Problems) == 0) }),
		nodeMetric("config_restart_needed", "1 if a reload found changed settings that need a restart.", func(s *Scrape) float64 { return bit(len(s.Reload.NeedRestart) > 0) }),
		nodeMetric("config_file_differs", "1 if the nodes or budgets in this node's file, as it was last loaded, differ from the cluster's active configuration. A limit that subak limit has set does not count.", func(s *Scrape) float64 { return bit(len(s.FileDiffers) > 0) }),
	}
}

func readAlarms(s *Scrape, add Add) {
	kinds := []api.AlarmKind{
		api.AlarmUnreachable, api.AlarmUnstable, api.AlarmNetwork, api.AlarmSplit, api.AlarmMerged, api.AlarmRegrouped, api.AlarmWitness,
		api.AlarmDuplicateNode, api.AlarmClock, api.AlarmDisk, api.AlarmStaleState, api.AlarmDropped, api.AlarmPin, api.AlarmDescriptors, api.AlarmAllowance, api.AlarmUsage, api.AlarmLoss, api.AlarmReport, api.AlarmBackend,
		api.AlarmThrottled, api.AlarmUntrustedProxy, api.AlarmUnbooked, api.AlarmTeamKeys, api.AlarmFilesDiffer, api.AlarmBound, api.AlarmRule, api.AlarmSnippet, api.AlarmAccessLog,
	}
	if len(s.Steering) > 0 {
		kinds = append(kinds, api.AlarmCapacity, api.AlarmWeights)
	}
	if s.Keys != nil {
		kinds = append(kinds, api.AlarmKeyTable, api.AlarmKeyMinority, api.AlarmKeyDeadline, api.AlarmKeyStrict, api.AlarmKeyDisk, api.AlarmKeyEntry, api.AlarmKeysFile, api.AlarmApart)
	}
	for _, k := range kinds {
		add(bit(slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.Kind == k })), string(k))
	}
}

func readUnreachable(s *Scrape, add Add) {
	for _, a := range s.Alarms {
		for _, peer := range a.Unreachable {
			add(1, peer, Names(a.Side))
		}
	}
}

func readFailingDisks(s *Scrape, add Add) {
	var nodes []string
	for _, a := range s.Alarms {
		if a.Kind == api.AlarmDisk || a.Kind == api.AlarmKeyDisk || a.Kind == api.AlarmUsage {
			nodes = append(nodes, cmp.Or(a.Peer, s.Node))
		}
	}
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		add(1, node)
	}
}

// memberFamilies returns the metrics of peers and the roster. The metrics of automatic membership
// are 0 if it is off.
func memberFamilies() []Family[Scrape] {
	members := func(which func(*api.Member) bool) func(*Scrape, func(*api.Member, ...string)) {
		return func(s *Scrape, f func(*api.Member, ...string)) {
			for i := range s.Members {
				if m := &s.Members[i]; which(m) {
					f(m, m.Name)
				}
			}
		}
	}
	count := func(s *Scrape, which func(*api.Member) bool) (n float64) {
		members(which)(s, func(*api.Member, ...string) { n++ })
		return n
	}
	peer := Each(members(func(m *api.Member) bool { return m.Listed && !m.Self && m.AgeMillis >= 0 }), "peer")
	clock := Each(members(func(m *api.Member) bool { return m.Listed && m.Clock != nil }), "peer")
	roster := Each(func(s *Scrape, f func(*api.Membership, ...string)) {
		f(cmp.Or(s.Membership, &api.Membership{Majority: true}))
	})
	return []Family[Scrape]{
		nodeMetric("node_view_digests", "Number of distinct views of the cluster's demand among this node and its live peers. 1 means that all agree.", func(s *Scrape) float64 { return float64(s.Digests) }),
		nodeMetric("node_live_members", "Members that have recently exchanged gossip messages with this node, including itself.",
			func(s *Scrape) float64 { return count(s, func(m *api.Member) bool { return m.Live }) }),
		nodeMetric("node_roster_members", "Nodes in the membership list (roster) of this node's latest configuration version.",
			func(s *Scrape) float64 {
				return count(s, func(m *api.Member) bool { return m.Listed && !s.Provisional })
			}),
		peer("node_peer_age_seconds", "Age of the newest gossip message from a peer; absent if none was ever received.", func(m *api.Member) float64 { return m.AgeMillis / 1000 }),
		clock("clock_rate_low_ppm", "Lower bound on how much faster a peer's clock runs than this node's, in parts per million.", func(m *api.Member) float64 { return float64(m.Clock.LowPPM) }),
		clock("clock_rate_high_ppm", "Upper bound on how much faster a peer's clock runs than this node's, in parts per million.", func(m *api.Member) float64 { return float64(m.Clock.HighPPM) }),
		clock("clock_beyond_eps", "1 while a peer's clock drifts by more than protocol.eps, which stops loans with that peer.", func(m *api.Member) float64 { return bit(m.Clock.Verdict != "within") }),
		roster("node_joining_members", "Nodes that are waiting to join a cluster with nodes: auto.", func(m *api.Membership) float64 { return float64(len(m.Joining)) }),
		roster("node_roster_stuck", "1 if no node can join or leave a cluster with nodes: auto, because this node reaches too few members or subak forget is needed.",
			func(m *api.Membership) float64 { return bit(!m.Majority || m.NeedForget != nil) }),
		roster("node_fenced_total", "Times this node stopped admitting requests because the members may have removed it.", func(m *api.Membership) float64 { return float64(m.FencedTotal) }),
	}
}

func budgetFamilies() []Family[Scrape] {
	budget := Each(func(s *Scrape, f func(*api.Budget, ...string)) {
		for i := range s.Budgets {
			f(&s.Budgets[i], s.Budgets[i].Name)
		}
	}, "budget")
	class := Each(func(s *Scrape, f func(*api.Class, ...string)) {
		for _, b := range s.Budgets {
			for k := range b.Classes {
				f(&b.Classes[k], b.Name, b.Classes[k].Name)
			}
		}
	}, "budget", "class")
	takeover := func(b *api.Budget) *api.Takeover { return cmp.Or(b.Takeover, &api.Takeover{}) }
	return []Family[Scrape]{
		budget("limit_rate", "Limit for the whole cluster, units per second.", func(b *api.Budget) float64 { return b.Limit }),
		budget("base_rate", "This node's base share of the budget, set by its weight, units per second.", func(b *api.Budget) float64 { return b.Base }),
		budget("ceiling_rate", "Capacity that this node may currently use or lend, excluding borrowed capacity, units per second.", func(b *api.Budget) float64 { return b.Ceiling }),
		budget("share_rate", "Rate that this node enforces now, units per second.", func(b *api.Budget) float64 { return b.Share }),
		budget("target_rate", "Rate that the allocation assigns to this node, units per second.", func(b *api.Budget) float64 { return b.Target }),
		budget("lent_rate", "Upper bound on the capacity that peers have borrowed from this node, units per second.", func(b *api.Budget) float64 { return b.Lent }),
		budget("borrowed_rate", "Capacity that this node has borrowed from peers, units per second.", func(b *api.Budget) float64 { return b.Borrow }),
		budget("idle_rate", "Part of the limit that this node and its live peers cannot use, units per second. Nodes behind a partition may be using it.", (*api.Budget).IdleRate),
		NewFamily("idle_since_timestamp_seconds", "Unix time since which part of the limit has been idle; absent if none is. The labels words and fix carry the text that subak status shows.", func(s *Scrape, add Add) {
			for _, b := range s.Budgets {
				for _, x := range b.Idle {
					add(float64(x.Since.Unix()), b.Name, string(x.Cause), strings.Join(x.Nodes, ","), x.Words, x.Fix)
				}
			}
		}, "budget", "cause", "nodes", "words", "fix"),
		budget("taken_over_rate", "Capacity that this node has taken over from absent nodes, units per second.", func(b *api.Budget) float64 { return takeover(b).Taken }),
		budget("given_up_rate", "Part of its base share that this node may not use because it is cut off from a majority or is stopping, units per second.",
			func(b *api.Budget) float64 { return takeover(b).GivenUp }),
		NewFamily("portion_rate", "Capacity that this node has taken over from one peer, units per second; absent if none.", func(s *Scrape, add Add) {
			for _, b := range s.Budgets {
				for _, p := range takeover(&b).Portions {
					if p.To == s.Node {
						add(p.Amount, b.Name, p.From)
					}
				}
			}
		}, "budget", "peer"),
		class("class_demand_rate", "Demand that this node reports for the class, units per second.", func(k *api.Class) float64 { return k.Demand }),
		class("class_target_rate", "Rate that the allocation assigns to the class at this node, units per second.", func(k *api.Class) float64 { return k.Target }),
		class("class_share_rate", "Rate that this node enforces for the class, units per second.", func(k *api.Class) float64 { return k.Share }),
		NewFamily("carve_short_total", "Times the node's share fell below the quotas assigned to Envoys. Should stay 0.", func(s *Scrape, add Add) {
			for _, b := range s.Limiters {
				add(float64(b.Limiter.Schedule().Short()), b.Name)
			}
		}, "budget"),
	}
}

// steeringFamilies returns the steering metrics, which have series only for listeners with
// steering.
func steeringFamilies() []Family[Scrape] {
	listener := Each(func(s *Scrape, f func(*api.SteeredListener, ...string)) {
		for i := range s.Steering {
			f(&s.Steering[i], s.Steering[i].Name)
		}
	}, "listener")
	backend := Each(func(s *Scrape, f func(*api.SteeredBackend, ...string)) {
		for _, l := range s.Steering {
			for j := range l.Backends {
				f(&l.Backends[j], l.Name, l.Backends[j].Name)
			}
		}
	}, "listener", "backend")
	return []Family[Scrape]{
		listener("steering_spread_seconds", "Marginal cost of this node's most expensive route in use, minus that of its cheapest route. 0 at the optimum.",
			func(l *api.SteeredListener) float64 { return l.SpreadMillis / 1000 }),
		listener("steering_admissible_rate", "Requests per second that the healthy backends can take from all nodes.", func(l *api.SteeredListener) float64 { return l.Admissible }),
		listener("steering_refused_total", "Admitted requests for which no backend had free capacity.", func(l *api.SteeredListener) float64 { return float64(l.Refused) }),
		backend("steering_backend_up", "1 if this node can use the backend.", func(b *api.SteeredBackend) float64 { return bit(b.Up) }),
		backend("steering_backend_capacity_rate", "Backend's capacity that the live nodes may use, in requests per second.", func(b *api.SteeredBackend) float64 { return b.Capacity }),
		backend("steering_backend_load_rate", "Requests per second that all live nodes send to the backend.", func(b *api.SteeredBackend) float64 { return b.Load }),
		backend("steering_backend_utilization_ratio", "Utilization as the backend reports it, or else load over capacity.", func(b *api.SteeredBackend) float64 { return b.Utilization }),
		backend("steering_backend_price_seconds", "Delay that one more request adds to all requests at the backend.",
			func(b *api.SteeredBackend) float64 { return valueIf(b.Up, b.PriceMillis/1000) }),
		backend("steering_route_latency_seconds", "Latency from this node to the unloaded backend, including its penalty.",
			func(b *api.SteeredBackend) float64 { return valueIf(b.Up, b.LatencyMillis/1000) }),
		backend("steering_route_weight_ratio", "Fraction of this node's requests planned for the backend.", func(b *api.SteeredBackend) float64 { return b.Weight }),
		backend("steering_route_allotment_rate", "Maximum requests per second that this node may send to the backend.", func(b *api.SteeredBackend) float64 { return b.Allotment }),
		backend("steering_route_requests_total", "Requests that this node's proxy steered to the backend.", func(b *api.SteeredBackend) float64 { return float64(b.Sent) }),
	}
}
