package modelcall

import (
	"context"
	"sync"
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
// or a node crashes after its claim, the estimate stays, and the bill shows it as pending. A client may
// fetch a job only once, so the key counter repeats what a partition keeps from succeeding: the read of
// a polled job's note, and the correction of the key limits.
//
// A background response is estimated at its prompt plus max_output_tokens, or 16,000 tokens if that is unset, and
// is settled by any response with its final usage. An Anthropic batch is estimated at the prompt plus max_tokens of
// each request, and is settled by a complete download of its results. An OpenAI batch is estimated likewise, from a
// note that the upload of its input file has left. It is settled by a poll that shows its usage, or else by a
// complete download of its output after that poll. A job that started at a partitioned node may never be settled.
//
// A batch's output file does not name its batch. A node that sees a finished batch without usage
// therefore leaves a second note, under the file's ID, that holds the batch's ID.

func jobNoteName(id string) string   { return "job " + id }
func fileNoteName(id string) string  { return "file " + id }
func inputNoteName(id string) string { return "input " + id }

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
		return pendingJobOf(id, notes, stored)
	}
	return nil
}

// withJob calls use if the ID is that of a pending job. During a partition, that may happen after the
// request has ended.
func (a *Accounts) withJob(ctx context.Context, id string, use func(context.Context, *pendingJob)) {
	notes := a.Keys.Notes()
	notes.UseNote(ctx, jobNoteName(id), func(ctx context.Context, stored keylimit.Note) {
		if j := pendingJobOf(id, notes, stored); j != nil {
			use(ctx, j)
		}
	})
}

// pendingJobOf returns nil if the note cannot be decoded.
func pendingJobOf(id string, notes *keylimit.Counter, stored keylimit.Note) *pendingJob {
	note := jobs.DecodeNote(stored.Data)
	if note == nil {
		return nil
	}
	return &pendingJob{id, jobUsage{note: note}, notes, stored}
}

// settleStored settles the job with the given ID, if that is pending. Its state must be final. The receiver
// is a copy, so that a delayed settlement does not keep the request in memory.
func (a Accounts) settleStored(ctx context.Context, id string, s *jobs.State, region string) {
	a.withJob(ctx, id, func(ctx context.Context, j *pendingJob) { a.settleAt(ctx, j, s, region) })
}

// linkOutputFile leaves the note under the ID of a pending batch's output file.
func (a Accounts) linkOutputFile(ctx context.Context, s *jobs.State) {
	a.withJob(ctx, s.ID, func(ctx context.Context, _ *pendingJob) { a.leaveNote(ctx, fileNoteName(s.OutputFile), []byte(s.ID)) })
}

// settleAt settles a job whose state is final.
func (a *Accounts) settleAt(ctx context.Context, j *pendingJob, s *jobs.State, region string) {
	c := a.callOf(llm.Request{Model: j.stated.note.Model, Region: region}, &s.Tally.Usage)
	c.Calls = s.Calls
	j.stated.add(c, &s.Tally)
	a.settle(ctx, j)
}

// settle replaces a job's estimate by its stated usage, unless another request has done so.
func (a *Accounts) settle(ctx context.Context, j *pendingJob) {
	if j.notes != nil && !j.notes.ClaimNote(ctx, j.stored) {
		return
	}
	j.stated.bill.Exclusive = j.notes == nil
	a.record(j.id, &j.stated)
	age := time.Since(time.Unix(j.stated.note.Started, 0))
	var corrections sync.WaitGroup // concurrent, since a crash loses a correction that has not begun
	for _, e := range j.stated.note.Estimates {
		units := j.stated.units(e.Weights)
		corrections.Go(func() {
			if err := a.Keys.Limits().CorrectEstimates(ctx, j.id, []byte(e.Charges), age, units); err != nil {
				a.Log.Warn("cannot correct the key limits for a batch or background response, so they may keep its estimate", "err", err)
			}
		})
	}
	corrections.Wait()
}

// leaveNote reports whether it has stored the note.
func (a *Accounts) leaveNote(ctx context.Context, name string, data []byte) bool {
	err := a.Keys.Notes().WriteNote(ctx, name, data)
	if err != nil {
		a.Log.Warn("cannot record a batch or background response, so its estimate may stay on the bill", "err", err)
	}
	return err == nil
}
