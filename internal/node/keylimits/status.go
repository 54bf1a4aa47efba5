package keylimits

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// alarmAfter is how long members must be missing before an alarm is raised. It is longer than
	// the interruption that a startup or a membership change causes.
	alarmAfter = int64(5 * time.Second)
	// eventAlarmDuration is how long the key-table alarm stays active after a full table last
	// evicted or dropped a count, and the key-deadline alarm after the last short deadline.
	eventAlarmDuration = int64(5 * time.Minute)
)

// alarmState tracks when the alarm conditions occurred. Times are readings of Deps.Now, and 0 means
// never.
type alarmState struct {
	minoritySince, strictSince int64
	idleSince                  int64 // of some part of the conserved limits
	lost, lostAt               int64 // the number of counts evicted or dropped, and when that number last rose
	impatient, impatientAt     int64 // likewise for the requests whose deadline was too short
	most                       int   // the table's size at the last check
}

// persists tracks since when a condition has held, and reports whether that is long enough to raise
// an alarm.
func persists(since *int64, now int64, holds bool) bool {
	if !holds {
		*since = 0
	} else if *since == 0 {
		*since = now
	}
	return holds && now-*since > alarmAfter
}

// report extends the counter's status by the values that only metrics expose.
type report struct {
	api.KeyCounter
	stats   replication.Stats
	secrets int
}

// report returns nil while the counter does not run.
func (k *Keys) report() *report {
	running := k.running.Load()
	if running == nil {
		return nil
	}
	var s replication.Stats
	var lapses []replication.PeerLapses
	running.counter.With(func(core *replication.Core, now int64) {
		s, lapses = core.Stats(), core.Lapses()
		if longest := running.vote.longest.Load(); longest > 0 {
			s.StrictServes = core.ServesStrict(now, time.Duration(longest))
		}
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	// Scripts wait for the state serving in a deploy, and a demotion is no reason to wait.
	r := &report{stats: s, secrets: len(k.secrets.list), KeyCounter: api.KeyCounter{
		State:   [...]string{wire.Guest: "guest", wire.Joining: "joining", wire.Serving: "serving", wire.Leaving: "leaving", wire.Demoted: "serving"}[s.State],
		Demoted: s.State == wire.Demoted,
		Live:    s.Live, Members: s.Members, Minority: s.Minority, StrictServes: s.StrictServes,
		Counts: s.Shards, StrictCounts: s.StrictShards, Most: k.setting.MaxShards, Bytes: s.Bytes, Evicted: s.Evicted, Uncounted: s.Uncounted,
		Limits: []api.KeyLimitCount{},
	}}
	r.addLapses(lapses)
	for _, l := range k.setting.Limits {
		if i := slices.IndexFunc(k.setting.Outgoing, func(o policy.Limit) bool { return o.Name == l.Name && l.Default.Raises(o.Default) }); i >= 0 {
			l = k.setting.Outgoing[i]
		}
		c := api.KeyLimitCount{Name: l.Name, Default: l.Default.Format(l.Unit), Strict: l.Strict, Conserved: l.IsConserved(), Shadow: l.Shadow, Requests: byResult(k.registry.Of(l.Name))}
		c.Classes = api.KeyClassesOf(&l)
		for i := range c.Classes {
			c.Classes[i].Requests = byResult(k.registry.OfClass(l.Name, c.Classes[i].Name))
		}
		c.UnknownPlans, c.UnknownPlanNames = k.registry.UnknownPlans(l.Name).Read()
		c.Queued = k.registry.Queued(l.Name).Load()
		c.File = k.fileStatusLocked(&l)
		c.Terms = l.DescribeTerms(l.DescribeDefault(), k.fileOfLocked(&l).Len())
		r.Limits = append(r.Limits, c)
	}
	for _, e := range k.service.StatedForMetrics() {
		c := api.KeyLimitCount{Name: e.Name, Default: e.DescribeDefault() + " (stated by callers)", Requests: byResult(e.Counts)}
		if e.Name == keylimit.OtherStated {
			c.Default = "stated by callers"
		}
		r.Limits = append(r.Limits, c)
	}
	return r
}

func (r *report) addLapses(peers []replication.PeerLapses) {
	r.Lapses = map[string]api.Lapses{}
	for _, p := range peers {
		if p.RecentlyLost {
			r.RecentlyLost = append(r.RecentlyLost, p.Name)
		}
		if p.Count > 0 {
			r.Lapses[p.Name] = api.Lapses{Count: p.Count, Demoted: p.Demoted}
		}
	}
	slices.Sort(r.RecentlyLost)
}

func byResult(counts *keylimit.Counts) map[string]int64 {
	requests := map[string]int64{}
	for result := range keylimit.Results {
		requests[result.String()] = counts[result].Load()
	}
	return requests
}

// Status returns the counter's status and alarms, or nothing while it does not run. Call it about
// once a second, so that alarms begin on time.
func (k *Keys) Status() (*api.KeyCounter, []api.Alarm) {
	r := k.report()
	if r == nil {
		return nil, nil
	}
	r.Conserved = k.idleParts()
	return &r.KeyCounter, append(k.alarms(&r.KeyCounter), k.deadlineAlarm(&r.stats)...)
}

func (k *Keys) alarms(c *api.KeyCounter) (list []api.Alarm) {
	k.mu.Lock()
	defer k.mu.Unlock()
	raise := func(kind api.AlarmKind, fix, format string, args ...any) {
		list = append(list, api.NewAlarm(kind, fault.Fault{ID: fix, What: fmt.Sprintf(format, args...), Fix: fix})) // the counts differ between nodes
	}
	const repair = "start the missing nodes or repair the network (UDP on the gossip port); subak members lists them"
	now := k.deps.Now()
	t := &k.alarmState
	hasLimits := len(k.setting.Limits) > 0 || k.setting.Stated // callers of the limit API state their own
	serves := hasLimits && k.setting.Members != nil && !k.leaving && !k.paused.Load()
	if lost := c.Evicted + c.Uncounted; lost != t.lost {
		t.lost, t.lostAt = lost, now
	}
	if c.Most > t.most && t.most != 0 { // the operator has followed the alarm's advice
		t.lostAt = 0
	}
	t.most = c.Most
	if t.lostAt != 0 && now-t.lostAt < eventAlarmDuration {
		raise(api.AlarmKeyTable, "raise node.key_table and reload, or stop the client that invents keys",
			"the table of keys is full at %d counts: %d counts of keys that had used little were given up, and %d new ones found no room, "+
				"which only a strict limit refuses", c.Most, c.Evicted, c.Uncounted)
	}
	if persists(&t.minoritySince, now, serves && c.Minority && k.setting.conserved() != nil) {
		raise(api.AlarmKeyMinority, repair, "only %d of %d nodes answer here, so each key gets only that fraction of what it had left", c.Live, c.Members)
	}
	switch {
	case !persists(&t.strictSince, now, serves && hasStrict(k.setting.Limits) && !c.StrictServes):
	case 2*c.Live <= c.Members:
		raise(api.AlarmKeyStrict, repair, "strict key limits refuse every request: they need a majority, and only %d of %d nodes answer here", c.Live, c.Members)
	default:
		raise(api.AlarmKeyStrict, "start or reconnect the missing nodes, or go on without their counts: see subak loss list, and run subak loss accept",
			"strict key limits refuse requests: too many of the %d nodes that answer have restarted or are new, and may lack counts. "+
				"A limit resumes when its whole period has passed", c.Live)
	}
	var disk []fault.Fault
	if err := k.diskFailure(); err != nil {
		disk = append(disk, fault.New("cannot save the counts of keys (%v): limits hold, but a restart of all nodes would forget them", err).
			WithFix("free or replace the disk of cluster.data_dir").WithID("counts"))
	}
	if k.admin != nil {
		disk = append(disk, k.admin.DiskProblem())
	}
	return append(list, api.AlarmOf(api.AlarmKeyDisk, disk...)...)
}

func (k *Keys) deadlineAlarm(s *replication.Stats) []api.Alarm {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, t := k.deps.Now(), &k.alarmState
	if s.Impatient != t.impatient {
		t.impatient, t.impatientAt = s.Impatient, now
	}
	if t.impatientAt == 0 || now-t.impatientAt >= eventAlarmDuration {
		return nil
	}
	const fix = "raise the timeout of the proxy's checks or of Envoy's calls to four times that round trip"
	what := fmt.Sprintf("callers leave %v for a decision, and the round trip to a key's owner is %v, so this node decides alone and a key can exceed its amount",
		s.Deadline.Round(time.Millisecond), s.RoundTrip.Round(time.Millisecond))
	return []api.Alarm{api.NewAlarm(api.AlarmKeyDeadline, fault.Fault{ID: fix, What: what, Fix: fix})}
}

// Collector exports the counter's figures while it runs.
func (k *Keys) Collector() prometheus.Collector {
	one := status.Each(func(r *report, f func(*report, ...string)) { f(r) })
	return &status.Collector[report]{Read: k.report, Families: []status.Family[report]{
		status.NewFamily("key_requests_total", "Requests that a key limit decided, by result: admitted, refused, blocked, no-majority, table-full or shadowed.", func(r *report, add status.Add) {
			for _, l := range r.Limits {
				for result, n := range l.Requests {
					add(float64(n), l.Name, result)
				}
			}
		}, "limit", "result"),
		status.NewFamily("key_class_requests_total", "Requests that a key limit with classes decided, over all its keys. The results are those of budget_key_requests_total.", func(r *report, add status.Add) {
			for _, l := range r.Limits {
				for _, c := range l.Classes {
					for result, n := range c.Requests {
						add(float64(n), l.Name, c.Name, result)
					}
				}
			}
		}, "limit", "class", "result"),
		status.NewFamily("key_queued_total", "Requests that had to wait in the queue for a key limit, whatever their result.", func(r *report, add status.Add) {
			for _, l := range r.Limits {
				add(float64(l.Queued), l.Name)
			}
		}, "limit"),
		status.NewFamily("key_unknown_plans_total", "Requests that named a plan which the key limit does not have, and so got its default. subak status --all shows the latest names.", func(r *report, add status.Add) {
			for _, l := range r.Limits {
				add(float64(l.UnknownPlans), l.Name)
			}
		}, "limit"),
		status.NewFamily("key_file_entries", "Entries in the version of a limit's keys_file that is in force: keys, or bad lines that were skipped.", func(r *report, add status.Add) {
			for _, l := range r.Limits {
				if l.File != nil {
					add(float64(l.File.Keys), l.Name, "keys")
					add(float64(l.File.Skipped), l.Name, "skipped")
				}
			}
		}, "limit", "kind"),
		status.NewFamily("key_decisions_total", "Decisions on one amount of one key: at its owner (home), from leased tokens (tokens), from a cached refusal (refusal), optimistically because the owner is far (advance), or after a wait for the owner (wait).", func(r *report, add status.Add) {
			add(float64(r.stats.AtOwner), "home")
			add(float64(r.stats.FromTokens), "tokens")
			add(float64(r.stats.FromRefusal), "refusal")
			add(float64(r.stats.Optimistic), "advance")
			add(float64(r.stats.Waited), "wait")
		}, "how"),
		one("key_unanswered_total", "Waits for a key's owner that ended without its response.", func(r *report) float64 { return float64(r.stats.TimedOut) }),
		one("key_lapses_total", "Times that a peer was taken for silent and then answered again. Two nodes may have counted its keys meanwhile.", func(r *report) float64 { return float64(r.stats.Lapses) }),
		status.NewFamily("key_packets_total", "Packets of key limits: sent, received or malformed.", func(r *report, add status.Add) {
			add(float64(r.stats.Sent), "sent")
			add(float64(r.stats.Received), "received")
			add(float64(r.stats.Dropped), "malformed")
		}, "result"),
		status.NewFamily("key_table_counts", "Counts of keys at this node, copies included, in the table default or strict.", func(r *report, add status.Add) {
			add(float64(r.Counts), "default")
			add(float64(r.StrictCounts), "strict")
		}, "table"),
		one("key_table_max_counts", "The most counts in each table: node.key_table.", func(r *report) float64 { return float64(r.Most) }),
		one("key_table_bytes", "Memory of both tables.", func(r *report) float64 { return float64(r.Bytes) }),
		one("key_table_evicted_total", "Counts that a full table gave up before their end.", func(r *report) float64 { return float64(r.Evicted) }),
		one("key_table_uncounted_total", "New counts that found no room. Only a strict limit refuses their requests.", func(r *report) float64 { return float64(r.Uncounted) }),
		one("key_secrets", "Secrets of the key hash under which counts or overrides exist. It is above 1 after a restore or a merge of clusters.", func(r *report) float64 { return float64(r.secrets) }),
		one("key_live_members", "Members that answer the packets of key limits, this node included.", func(r *report) float64 { return float64(r.Live) }),
	}}
}
