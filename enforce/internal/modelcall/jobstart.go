package modelcall

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// JobStart is the [Tracker] of a request that starts a job. It does the first step in job.go, and also
// the second if the response is a stream that lasts until the job ends.
type JobStart struct {
	exchange
	accounts Accounts
	budgets  map[string]jobs.Weights // those from which key limits may take the job's cost

	estimate             jobUsage
	forPrompt, forOutput int64 // the microdollars that the admission of a background response requires
	isBatch              bool
	unpriced             error // why a part of the job has no estimate in money, or nil

	id              string // set once the estimate is booked
	stored, settled bool
}

// StartJob returns the tracker for a job without any calls. charges are those of the request.
func (a Accounts) StartJob(in *incoming.Request, charges []charging.Charge) *JobStart {
	if set := in.Backends; len(set.Eligible) > 0 && !in.Exempt {
		charges = slices.Concat(charges, set.Charges[set.Eligible[0]])
	}
	var tenant string
	if in.Parsed.Team == "" {
		tenant, _ = in.Backends.Tenant.NameIn(&in.Parsed)
	}
	a.Spending.Expect()
	j := &JobStart{accounts: a, budgets: map[string]jobs.Weights{policy.Priced: {}}}
	j.estimate.note = &jobs.Note{Started: time.Now().Unix(), Team: in.Parsed.Team, Tenant: a.Spending.DisplayName(tenant)}
	j.estimate.bill.Pending = true
	for _, c := range charges {
		if !c.CountsTokens() {
			continue
		}
		w := j.budgets[c.To.Budget]
		if c.Measure() != cost.OutputTokens {
			w.Input++
		}
		if c.Measure() != cost.InputTokens {
			w.Output++
		}
		j.budgets[c.To.Budget] = w
	}
	return j
}

// AddResponse adds a background response. It returns an error for the client if the model has no
// price. The job is usable even then.
func (j *JobStart) AddResponse(req *llm.Request) error {
	j.estimate.note.Model = req.Model
	return j.add(req, 1)
}

// AddBatch is like AddResponse, for the calls in a batch. body is nil if it has not been read. One of
// OpenAI's batches only names a file, whose requests were summed up when it was uploaded.
func (j *JobStart) AddBatch(ctx context.Context, body []byte) error {
	j.isBatch = true
	empty := true
	add := func(req *llm.Request, calls int64) error {
		empty = false
		req.Tier = jobs.BatchTier
		return j.add(req, calls)
	}
	err := llm.ReadBatch(body, func(req *llm.Request) error { return add(req, 1) })
	if id, named := llm.InputFileOf(body); named && err == nil {
		if input := j.accounts.findInput(ctx, id); input != nil {
			err = add(input.Mean(), input.Calls)
		} else {
			empty = true // whatever else the body has
		}
	}
	if empty || err != nil {
		j.unpriced = cmp.Or(err, errUnknownBatch)
		j.estimate.add(spending.Call{Unpriced: []string{"usage:batch"}}, &llm.Tally{})
	}
	return err
}

// add adds a number of equal calls.
func (j *JobStart) add(req *llm.Request, calls int64) error {
	t := llm.Tally{Usage: llm.Usage{Estimated: true}}
	t.Raise(calls*req.Prompt, calls*req.Output(cmp.Or(req.MaxOutput, llm.BackgroundOutput)))
	c := j.accounts.callOf(*req, &t.Usage)
	c.Calls = calls
	j.estimate.add(c, &t)
	price, err := j.accounts.admit(req)
	if price == nil {
		j.unpriced = cmp.Or(err, errNoPrices)
		return err
	}
	if !j.isBatch {
		j.forPrompt, j.forOutput = spending.Estimate(price, req)
	}
	return nil
}

// Unpriced implements [Tracker].
func (j *JobStart) Unpriced() error { return j.unpriced }

// Costs implements [Tracker]. A batch needs all of its estimate, because nothing refuses its later calls
// once the money is spent.
func (j *JobStart) Costs() []keycheck.Cost {
	costs := appendPrice(nil, j.forPrompt, j.forOutput)
	if micro := j.estimate.units(jobs.Weights{}); j.isBatch && micro > 0 {
		costs = append(costs, keycheck.Cost{Budget: policy.Priced, Units: micro, Varies: true, MustFit: true})
	}
	for budget := range j.budgets {
		if budget != policy.Priced {
			costs = append(costs, keycheck.Cost{Budget: budget, Units: 1, Varies: true})
		}
	}
	return costs
}

// OnResponse implements [Tracker].
func (j *JobStart) OnResponse(res *http.Response, host string) {
	if j.status = res.StatusCode; j.status/100 != 2 {
		return
	}
	tap(res, jobs.NewStateReader(jobs.Route{}, res.Header, func(s *jobs.State) { j.onState(s, llm.RegionOf(host)) }), nil)
}

func (j *JobStart) onState(s *jobs.State, region string) {
	ctx := j.detached()
	if j.id == "" {
		j.book(s.ID)
		j.stored = s.ID != "" && !s.Final && j.accounts.leaveNote(ctx, jobNoteName(s.ID), j.estimate.note.Encode())
	}
	if !s.Final || j.settled {
		return
	}
	j.settled = true
	if j.stored { // a poll may have seen the end first
		j.accounts.settleStored(ctx, j.id, s, region)
	} else {
		j.accounts.settleAt(ctx, &pendingJob{id: j.id, stated: jobUsage{note: j.estimate.note}}, s, region)
	}
}

// book charges the estimate. id is empty if it is unknown.
func (j *JobStart) book(id string) {
	j.id = cmp.Or(id, rand.Text())
	j.accounts.record(j.id, &j.estimate)
	for budget, w := range j.budgets {
		units := j.estimate.units(w)
		if charges := j.keys.Meter().BookEstimate(j.detached(), budget, units); charges != nil {
			j.estimate.note.Estimates = append(j.estimate.note.Estimates, jobs.Estimate{Weights: w, Charges: string(charges)})
		}
	}
}

// End implements [Tracker].
func (j *JobStart) End(sent bool) {
	switch {
	case j.id != "":
	case j.mayHaveWorked(sent):
		j.book("")
	case j.status == 0 || j.status == http.StatusTooManyRequests || j.status >= http.StatusInternalServerError:
		j.keys.Waive() // an outage does not count as a request either
	default:
		for budget := range j.budgets {
			j.keys.Meter().Settle(budget, 0)
		}
	}
}
