package modelcall

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// jobFetch is the [Tracker] of a request whose response may state the usage of jobs. It does the second
// step in job.go.
type jobFetch struct {
	exchange
	accounts Accounts
	route    jobs.Route
	batch    *pendingJob // the batch whose results are requested, or nil
}

// FetchJob returns the tracker for a request that polls jobs, or may download a batch's results.
func (a Accounts) FetchJob(route jobs.Route) Tracker { return &jobFetch{accounts: a, route: route} }

func (f *jobFetch) Costs() []keycheck.Cost { return nil }

func (f *jobFetch) Unpriced() error { return nil }

func (f *jobFetch) Begin(client context.Context, h http.Header, keys *keycheck.Check) {
	switch f.route.Action {
	case jobs.Results:
		f.batch = f.accounts.findJob(client, f.route.ID)
	case jobs.Download:
		if link, ok := f.accounts.Keys.Notes().ReadNote(client, fileNoteName(f.route.ID)); ok {
			f.batch = f.accounts.findJob(client, string(link.Data))
		}
	}
	if f.batch != nil || f.route.Action == jobs.Poll {
		f.exchange.Begin(client, h, keys)
		h.Del("Range") // only the entire body has the entire usage
	}
}

func (f *jobFetch) OnResponse(res *http.Response, host string) {
	region := llm.RegionOf(host)
	switch {
	case res.StatusCode != http.StatusOK:
	case f.route.Action == jobs.Poll:
		tap(res, jobs.NewStateReader(f.route, res.Header, func(s *jobs.State) { f.onState(s, region) }), nil)
	case f.batch != nil:
		results := jobs.NewResultReader(func(t *llm.Tally) { f.onResult(t, region) })
		tap(res, results, func() {
			if results.Plausible() {
				f.accounts.settle(f.detached(), f.batch)
			}
		})
	}
}

func (f *jobFetch) onState(s *jobs.State, region string) {
	switch {
	case s.Final:
		f.accounts.settleStored(f.detached(), s.ID, s, region)
	case s.OutputFile != "":
		f.accounts.linkOutputFile(f.detached(), s)
	}
}

func (f *jobFetch) onResult(t *llm.Tally, region string) {
	c := f.accounts.callOf(llm.Request{Region: region}, &t.Usage)
	if c.Empty() {
		c.Unpriced = []string{"usage:batch"}
	}
	f.batch.stated.add(c, t)
}

func (f *jobFetch) End(bool) {}
