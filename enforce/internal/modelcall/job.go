package modelcall

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/jobs"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit"
)

// A job is a background response or a batch. Its usage appears in the responses to later requests,
// which may come any number of times, at any nodes, or never. It is billed in two steps:
//
//  1. The node that starts the job books an estimate on the bill and in the caller's key limits. Before
//     the client has the job's ID, the node leaves a note under that ID in the key counter. The note
//     says who pays, and which counts were charged how much.
//  2. A node that sees the job's final usage claims the note, and replaces the estimate by the usage.
//     The claim only saves work. During a failure several nodes may get it, so the bill and the key
//     limits each count a job's ID once.
//
// Without a note nothing is billed, so fetching an ordinary stored response is free. If a note is lost,
// or a node crashes after its claim, the estimate stays, and the bill shows it as pending.
//
// A batch's output file does not name its batch. A node that sees a finished batch without usage
// therefore leaves a second note, under the file's ID, that holds the batch's ID.

func jobNoteName(id string) string  { return "job " + id }
func fileNoteName(id string) string { return "file " + id }

// jobUsage sums the estimated or the stated usage of a job.
type jobUsage struct {
	note          *jobs.Note
	bill          spending.Job
	input, output int64 // the tokens that count against limits
}

func (u *jobUsage) add(c spending.Call, t *llm.Tally) {
	c.Team = u.note.Team
	c.Tenant = u.note.Tenant
	c.TenantDisplayed = true
	u.bill.Add(&c)
	u.input, u.output = money.Add(u.input, t.Input), money.Add(u.output, t.Output)
}

// units returns the usage in one unit of key limits.
func (u *jobUsage) units(w jobs.Weights) (sum int64) {
	if w == (jobs.Weights{}) {
		return u.bill.Cost().CeilMicro()
	}
	for range w.Input {
		sum = money.Add(sum, u.input)
	}
	for range w.Output {
		sum = money.Add(sum, u.output)
	}
	return sum
}

func (a *Accounts) record(id string, u *jobUsage) {
	u.bill.ID = xxhash.Sum64String(id)
	a.Spending.Record(time.Now(), &u.bill)
}

// pendingJob is a job whose estimate has not been replaced yet.
type pendingJob struct {
	id     string
	stated jobUsage
	// notes is nil if the note was never stored, so that no other request can settle the job.
	notes  *keylimit.Counter
	stored keylimit.Note
}

// findJob returns nil if the ID is not that of a pending job.
func (a *Accounts) findJob(ctx context.Context, id string) *pendingJob {
	notes := a.Keys.Notes()
	if stored, ok := notes.ReadNote(ctx, jobNoteName(id)); ok {
		if note := jobs.DecodeNote(stored.Data); note != nil {
			return &pendingJob{id, jobUsage{note: note}, notes, stored}
		}
	}
	return nil
}

// settleAt settles a job whose state is final. j may be nil.
func (a *Accounts) settleAt(ctx context.Context, j *pendingJob, s *jobs.State, region string) {
	if j != nil {
		c := a.callOf(llm.Request{Model: j.stated.note.Model, Region: region}, &s.Tally.Usage)
		c.Calls = s.Calls
		j.stated.add(c, &s.Tally)
		a.settle(ctx, j)
	}
}

// settle replaces a job's estimate by its stated usage, unless another request has done so.
func (a *Accounts) settle(ctx context.Context, j *pendingJob) {
	if j.notes != nil && !j.notes.ClaimNote(ctx, j.stored) {
		return
	}
	j.stated.bill.Exclusive = j.notes == nil
	a.record(j.id, &j.stated)
	age := time.Since(time.Unix(j.stated.note.Started, 0))
	for _, e := range j.stated.note.Estimates {
		a.Keys.Limits().CorrectEstimates(ctx, j.id, []byte(e.Charges), age, j.stated.units(e.Weights))
	}
}

// leaveNote reports whether it has stored the note.
func (a *Accounts) leaveNote(ctx context.Context, name string, data []byte) bool {
	err := a.Keys.Notes().WriteNote(ctx, name, data)
	if err != nil {
		a.Log.Warn("cannot record a batch or background response, so its estimate may stay on the bill", "err", err)
	}
	return err == nil
}
