package jobs

import (
	"net/http"

	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// BatchTier is the service tier of all calls in a batch, whatever their responses say.
const BatchTier = "batch"

// State is what a response says about one job.
type State struct {
	ID string
	// Final is set if the job has ended, and Tally is its entire usage, which may be none.
	Final bool
	Tally llm.Tally
	Calls int64 // the successful calls of a batch
	// OutputFile is set if the job has ended, and only this file has its usage.
	OutputFile string
}

// NewStateReader returns a writer for the body of a successful response. It calls visit at the end of
// each job in the body, which is one job, a list of jobs, or a stream of events.
func NewStateReader(route Route, h http.Header, visit func(*State)) jsonscan.Writer {
	roots := []string{""}
	if jsonscan.IsStream(h) {
		roots = []string{".response", ".interaction"}
	} else if route.Action == Poll && route.ID == "" {
		roots = []string{".data"}
	}
	var f stateFields
	r := &nestedReader{roots: roots, onValue: f.read, onEnd: func(response *llm.ResponseReader) {
		visit(f.state(response))
		f = stateFields{}
	}}
	r.init()
	return r.scan.Framed(http.StatusOK, h)
}

// stateFields collects the fields of one job.
type stateFields struct {
	id, status, outputFile    string
	succeeded                 int64
	batch, hasCount, hasUsage bool
}

func (f *stateFields) read(path, head []byte) {
	switch string(path) {
	case ".id":
		f.id = string(head)
	case ".status", ".processing_status":
		f.status = string(head)
	case ".object", ".type":
		f.batch = f.batch || string(head) == "batch" || string(head) == "message_batch"
	case ".output_file_id":
		f.outputFile = string(head)
	case ".request_counts.completed", ".request_counts.succeeded":
		f.succeeded = jsonscan.Amount(head)
		f.hasCount = true
	case ".usage.input_tokens", ".usage.total_input_tokens":
		f.hasUsage = true
	}
}

func (f *stateFields) state(response *llm.ResponseReader) *State {
	s := &State{ID: f.id, Tally: response.Reported(), Calls: max(f.succeeded, 0)}
	switch f.status {
	case "completed", "incomplete", "failed", "cancelled", "expired", "ended":
	case "requires_action", "requires_continuation", "budget_exceeded": // further work is a new interaction
	case "": // the server has no jobs, and may have done the work at once
		s.Final = response.HasUsage()
		return s
	default:
		return s
	}
	switch {
	case !f.batch:
		// A cancelled response without usage may have run for minutes, so it is not known to be free.
		knownToBeFree := !response.HasText() && (f.hasUsage || f.status == "failed")
		s.Final = response.HasUsage() || knownToBeFree
	case response.HasUsage() && s.Tally.Usage.Model != "":
		s.Final, s.Tally.Usage.Tier = true, BatchTier
	case f.outputFile != "":
		s.OutputFile = f.outputFile
	default:
		noneSucceeded := f.succeeded == 0 && (f.hasCount || f.status == "failed") // a missing count proves nothing, unless the batch failed
		s.Final = !response.HasUsage() && noneSucceeded
	}
	return s
}
