package keyadmin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

// This file exports a month's usage for invoices. It asks every node rather than each key's owner,
// because counts may be on their way to a new owner, and only a majority has all strict counts.

const (
	monthMethod  = "keys.month"
	monthTimeout = 10 * time.Second
	// reportTimeout is how long a node waits for the keys' owners to acknowledge its usage.
	reportTimeout = time.Second
	// backlogTimeout is how long a node that was paused delays each of an export's two reports.
	backlogTimeout = 500 * time.Millisecond
	// idsPerCall keeps a response below the size limit of an RPC, even if every count has the
	// maximum number of shards.
	idsPerCall = 2000
)

type monthRequest struct {
	Month int      `json:"month"`
	IDs   []uint64 `json:"ids"`
	// Report makes the node first send the usage that it has admitted to the keys' owners.
	Report bool `json:"report,omitempty"`
}

type monthResponse struct {
	Shards []replication.MonthShard `json:"shards"`
	Flags  replication.MonthFlags   `json:"flags"`
	// Gaps are those that the node knows. A new one may not have reached the other nodes yet.
	Gaps []durable.Gap `json:"gaps,omitempty"`
	// Unreported is the age of the oldest usage that the keys' owners have not acknowledged, or 0.
	Unreported time.Duration `json:"unreported,omitempty"`
	// Open is set unless the month ended at least settleAfter ago by the node's clock.
	Open bool `json:"open,omitempty"`
}

func (mgr *Manager) ownMonth(r monthRequest) (monthResponse, error) {
	limits := mgr.deps.Limits()
	if limits == nil {
		return monthResponse{}, errNoLimits
	}
	var unreported time.Duration
	if r.Report {
		awaitBacklog(limits.Counter)
		ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
		defer cancel()
		unreported = limits.ReportUsage(ctx)
	}
	shards, flags, ok := limits.ReadMonth(r.Month, r.IDs)
	if !ok {
		return monthResponse{}, errors.New("this node does not keep that month")
	}
	open := limits.MonthAt(limits.Wall().Add(-settleAfter)).Number() <= r.Month
	return monthResponse{Shards: shards, Flags: flags, Gaps: mgr.deps.Gaps.Missing(context.Background()), Unreported: unreported, Open: open}, nil
}

// awaitBacklog waits if this process has just been paused. It is then counting the requests that arrived
// meanwhile, and is about to refund those whose clients have retried elsewhere.
func awaitBacklog(c *keylimit.Counter) {
	if c.Late(c.Now()) {
		time.Sleep(backlogTimeout)
	}
}

// monthReader reads the counts of one month from all nodes.
type monthReader struct {
	mgr   *Manager
	month keylimit.Month
	nodes []string // those that have responded to every call
	flags replication.MonthFlags
	gaps  []durable.Gap
	open  bool
	// unreportedSince is the time from which a node has usage that no owner has acknowledged, or zero.
	unreportedSince time.Time
}

// collect makes all nodes report their usage to the keys' owners. It asks twice, because a report
// can cause another: a node refunds a grant that arrives too late, and a former owner forwards.
func (r *monthReader) collect(ctx context.Context) {
	for range 2 {
		asked := time.Now()
		var responses []monthResponse
		r.nodes, responses = r.mgr.monthQuery.AskAll(ctx, r.nodes, monthRequest{Month: r.month.Number(), Report: true})
		var oldest time.Duration
		for _, response := range responses {
			oldest = max(oldest, response.Unreported)
		}
		if oldest > 0 {
			r.unreportedSince = asked.Add(-oldest)
			return
		}
	}
}

func (r *monthReader) read(ctx context.Context, ids []uint64) (shards []replication.MonthShard) {
	for some := range slices.Chunk(ids, idsPerCall) {
		var responses []monthResponse
		r.nodes, responses = r.mgr.monthQuery.AskAll(ctx, r.nodes, monthRequest{Month: r.month.Number(), IDs: some})
		for _, response := range responses {
			shards = append(shards, response.Shards...)
			r.flags = r.flags | response.Flags
			r.open = r.open || response.Open
			for _, g := range response.Gaps {
				if !slices.ContainsFunc(r.gaps, func(k durable.Gap) bool { return k.ID == g.ID && k.From.Equal(g.From) && k.To.Equal(g.To) }) {
					r.gaps = append(r.gaps, g)
				}
			}
		}
	}
	return shards
}

// used returns the usage of each key, summed over all its resets and hash secrets.
func (r *monthReader) used(ctx context.Context, e *keylimit.Entry, keys []keylimit.Key) []int64 {
	resets := r.resets(ctx, e, keys)
	var ids []uint64
	starts := make([]int, len(keys)+1)
	for i, key := range keys {
		ids = e.AppendMonthIDs(ids, key, resets)
		starts[i+1] = len(ids)
	}
	byID, used := replication.SumMonth(r.read(ctx, ids)), make([]int64, len(keys))
	for i := range keys {
		for _, id := range ids[starts[i]:starts[i+1]] {
			used[i] += byID[id]
		}
	}
	return used
}

// resets returns a function that lists the reset numbers under which a hash of one of the keys may
// have been counted.
func (r *monthReader) resets(ctx context.Context, e *keylimit.Entry, keys []keylimit.Key) func(hash uint64) []uint64 {
	var ids []uint64
	numbers := map[uint64][]uint64{}
	for _, key := range keys {
		for _, hash := range e.Hashes(key) {
			id := keylimit.ResetLogID(hash)
			ids = append(ids, id)
			if current, found := r.mgr.Find(hash); found {
				numbers[id] = []uint64{current.Reset}
			}
		}
	}
	for _, s := range r.read(ctx, ids) {
		numbers[s.ID] = append(numbers[s.ID], (&overrides.Record{Stamp: s.Used}).Number())
	}
	return func(hash uint64) []uint64 {
		all := append([]uint64{0}, numbers[keylimit.ResetLogID(hash)]...)
		slices.Sort(all)
		return slices.Compact(all)
	}
}

// logResets calls logReset for the reset that is in force for a key, if there is one.
func (mgr *Manager) logResets(s *subject) {
	for _, r := range mgr.recordsOf(s.key.ID) {
		if r.Kind == overrides.Reset {
			logReset(s.limits.keyLimits, s.entry, r)
		}
	}
}

// logReset records a reset, so that the key's usage since then is still billed after the reset has
// been replaced or has ended. e is nil if the limit has been removed.
func logReset(limits *keylimit.Limits, e *keylimit.Entry, reset *overrides.Record) {
	if e != nil && e.HasMonthlyAmount() {
		last, this := e.Months()
		limits.AddToMonth(last, keylimit.ResetLogID(reset.Key), reset.Stamp)
		limits.AddToMonth(this, keylimit.ResetLogID(reset.Key), reset.Stamp)
	}
}

// evidence returns what is known about the completeness of the counts that were read.
func (r *monthReader) evidence(e *keylimit.Entry) *monthEvidence {
	// This node is missing from the members while it changes to another cluster, but must answer too.
	expected := slices.Compact(slices.Sorted(slices.Values(append([]string{r.mgr.deps.Name}, r.mgr.deps.Members()...))))
	silent := slices.DeleteFunc(expected, func(name string) bool { return slices.Contains(r.nodes, name) })
	open := r.open && !e.Wall().Before(r.month.End)
	return &monthEvidence{month: r.month, unreportedSince: r.unreportedSince, silent: silent, flags: r.flags, gaps: r.gaps, open: open}
}

// Usage implements web.KeyAdmin.
func (mgr *Manager) Usage(ctx context.Context, r api.KeyUsageRequest) (api.KeyUsage, error) {
	e, month, err := mgr.checkUsageRequest(&r)
	if err != nil {
		return api.KeyUsage{}, err
	}
	out := api.KeyUsage{Name: e.Name, Month: month.String(), From: month.Start, To: month.End, Unit: e.Unit, Keys: make([]api.KeyMonthly, len(r.Keys))}
	keys := make([]keylimit.Key, len(r.Keys))
	for i, text := range r.Keys {
		if spelt, err := e.Canonical(text); err != nil {
			out.Keys[i].Note = err.Error()
		} else {
			keys[i] = e.Hash([]byte(spelt))
			out.Keys[i].Fingerprint = api.Fingerprint(e.Name, keys[i].ID)
			// Billing each host with the count that it shares would bill that count several times.
			if shared, name, _ := e.Resolve([]byte(spelt)); shared.ID != keys[i].ID {
				out.Keys[i].Note = "it has no count of its own, and is counted under " + string(name) + "; fix: export that name"
			}
		}
	}
	reader := monthReader{mgr: mgr, month: month, nodes: mgr.liveNodes()}
	total := reader.total(ctx, e) // before the keys, so that requests during the export cannot look unclaimed
	reader.collect(ctx)
	used := reader.used(ctx, e, keys)
	similar := reader.similarKeys(ctx, e, r.Keys, used)
	if reader.flags&replication.MonthNoTotals == 0 {
		out.Total = &total
	}
	lacks := shortfallOf(reader.evidence(e), time.Now())
	out.Gaps, out.Missing = lacks.reasons, api.MergeIntervals(lacks.times)
	tenants, uncountedPlans := mgr.deps.Tenants(), hasUncountedPlans(e)
	for i, text := range r.Keys {
		row := &out.Keys[i]
		row.AtLeast = used[i]
		if row.Note == "" && used[i] == 0 {
			row.Note = cmp.Or(tenants.TeamKey(text), e.LikelyMistake(text))
		}
		if row.Note == "" && similar[i] != "" {
			row.Resembles, row.Note = similar[i], misspelledNote
		}
		if row.Note == "" && len(out.Gaps) == 0 {
			row.Used, row.Note = &used[i], usageNote(e, keys[i], uncountedPlans && used[i] == 0)
		}
	}
	out.Claim()
	return out, ctx.Err()
}

func (mgr *Manager) checkUsageRequest(r *api.KeyUsageRequest) (e *keylimit.Entry, month keylimit.Month, err error) {
	limits := mgr.catalog()
	e, rule := limits.find(r.Name)
	switch {
	case e == nil:
		return nil, month, limits.noSuchLimit()
	case rule != nil || e.Stated || !e.HasMonthlyAmount():
		return nil, month, refuse(web.ErrInvalid, "%s does not count months for invoices; fix: give an entry of key_limits an amount such as 1M/month", e.Name)
	case len(r.Keys) == 0 || len(r.Keys) > api.KeyUsageKeysMax:
		return nil, month, refuse(web.ErrInvalid, "give 1 to %d keys in one request", api.KeyUsageKeysMax)
	case !mgr.deps.Settled() || !mgr.Ready():
		return nil, month, errStarting
	}
	switch last, this := e.Months(); r.Month {
	case "", "this", this.String():
		return e, this, nil
	case "last", last.String():
		return e, last, nil
	default:
		return nil, month, refuse(web.ErrInvalid, "only this month and the last are kept; fix: ask for this, last, %s or %s", this, last)
	}
}

// isUncounted reports whether the amounts admit requests without counting them by the month.
func isUncounted(allowed policy.Allowed) bool {
	return !allowed.Blocked && !keylimit.CountsMonths(allowed)
}

func hasUncountedPlans(e *keylimit.Entry) bool {
	return isUncounted(e.Default) || slices.ContainsFunc(slices.Collect(maps.Values(e.Plans)), isUncounted)
}

// usageNote warns if the configuration admits requests of a key without counting them.
func usageNote(e *keylimit.Entry, key keylimit.Key, mayHaveUncountedPlan bool) string {
	switch allowed, _ := e.AllowedFor(key, ""); {
	case allowed != &e.Default && isUncounted(*allowed):
		return "this key's own limit has no monthly amount, so its requests are not counted"
	case allowed == &e.Default && mayHaveUncountedPlan:
		return "requests under a plan without a monthly amount are not counted"
	case e.Shadow:
		return "in shadow mode, requests beyond the monthly amount are not counted"
	}
	return ""
}
