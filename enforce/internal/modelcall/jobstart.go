package modelcall

import (
	"cmp"
	"crypto/rand"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// JobStart is the [Tracker] of a request that starts a job. It does the first step in job.go, and also
// the second if the response is a stream that lasts until the job ends.
type JobStart struct {
	exchange
	accounts Accounts
	budgets  map[string]jobs.Weights // those from which key limits may take the job's cost

	estimate             jobUsage
	forPrompt, forOutput int64 // the microdollars that admission requires
	unpriced             bool  // a part of the job has no estimate in money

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
	return j.add(req)
}

// AddBatch is like AddResponse, for the calls in a batch. body is nil if it has not been read. One of
// OpenAI's batches only names a file, and so has no estimate.
func (j *JobStart) AddBatch(body []byte) error {
	empty := true
	err := llm.ReadBatch(body, func(req *llm.Request) error {
		empty = false
		req.Tier = jobs.BatchTier
		return j.add(req)
	})
	if empty || err != nil {
		j.unpriced = true
		j.estimate.add(spending.Call{Unpriced: []string{"usage:batch"}}, &llm.Tally{})
	}
	return err
}

func (j *JobStart) add(req *llm.Request) error {
	t := llm.Tally{Usage: llm.Usage{Estimated: true}}
	t.Raise(req.Prompt, cmp.Or(req.MaxOutput, llm.BackgroundOutput))
	j.estimate.add(j.accounts.callOf(*req, &t.Usage), &t)
	price, err := j.accounts.priceOf(req)
	if price == nil {
		j.unpriced = true
		return err
	}
	forPrompt, forOutput := spending.Estimate(price, req)
	j.forPrompt, j.forOutput = money.Add(j.forPrompt, forPrompt), money.Add(j.forOutput, forOutput)
	return nil
}

// Costs implements [Tracker].
func (j *JobStart) Costs() []keycheck.Cost {
	costs := appendPrice(nil, j.forPrompt, j.forOutput)
	if j.unpriced {
		costs = append(costs, unknownPrice())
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
		if budget == policy.Priced && j.unpriced {
			units = keylimit.KeepCost // bounds the number of such jobs that a key can leave unfetched
		}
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
