package modelcall

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/jobs"
)

// batchUpload is the [Tracker] of a request that uploads the input file of one of OpenAI's batches. Before
// the client has the file's ID, it leaves a note from which any node can estimate the batch.
type batchUpload struct {
	exchange
	accounts Accounts
	input    *jobs.Input
}

// UploadBatch returns the tracker for the upload of a batch's requests, which costs nothing.
func (a Accounts) UploadBatch(input *jobs.Input) Tracker {
	return &batchUpload{accounts: a, input: input}
}

func (u *batchUpload) Costs() []keycheck.Cost { return nil }

func (u *batchUpload) Unpriced() error { return nil }

func (u *batchUpload) OnResponse(res *http.Response, _ string) {
	if res.StatusCode/100 != 2 {
		return
	}
	tap(res, jobs.NewStateReader(jobs.Route{}, res.Header, func(file *jobs.State) {
		if file.ID != "" {
			u.accounts.leaveNote(u.detached(), inputNoteName(file.ID), u.input.Encode())
		}
	}), nil)
}

func (u *batchUpload) End(bool) {}

// findInput returns nil unless the upload of the file has left a note.
func (a *Accounts) findInput(ctx context.Context, fileID string) *jobs.Input {
	if note, ok := a.Keys.Notes().ReadNote(ctx, inputNoteName(fileID)); ok {
		return jobs.DecodeInput(note.Data)
	}
	return nil
}
