// Package jobs parses the requests and responses of work whose usage a provider states only later:
// OpenAI's background responses and batches, Anthropic's message batches, and Gemini's background
// interactions, which count as responses.
//
// [RouteOf] finds what a request does with a job. [NewStateReader] finds the state of jobs in a
// response, and a [ResultReader] the usage in a batch's results. [ReadInput] sums up a batch's input file.
// enforce/internal/modelcall/job.go explains how jobs are billed.
//
// The package reads no clock and has no global state. Its readers use constant memory, and are not
// safe for concurrent use.
package jobs

import (
	"net/http"
	"strings"
)

// Action is what a request does with a job.
type Action uint8

// The actions.
const (
	None          Action = iota
	StartResponse        // starts a job only if its body has background: true
	StartBatch
	Delete
	Poll     // returns the state of one job or several; this includes cancelling
	Results  // returns the results of a batch
	Download // returns a file, which may hold the results of a batch
)

// Route describes a request by its method and path.
type Route struct {
	Action Action
	ID     string // the job or file that the path names, if any
}

// Fetches reports whether the response may state the usage of a job that an earlier request started.
func (r Route) Fetches() bool { return r.Action == Poll || r.Action == Results || r.Action == Download }

// RouteOf ignores the start of the path, which differs between providers, and may be part of the
// backend's URL.
func RouteOf(method, path string) (r Route) {
	path = strings.TrimSuffix(path, "/")
	path, last := cutLast(path)
	path, second := cutLast(path)
	_, third := cutLast(path)
	switch get, post := method == http.MethodGet, method == http.MethodPost; {
	case post && (last == "responses" || last == "interactions"):
		r.Action = StartResponse
	case post && last == "batches" && second != "completions" && second != "responses": // some servers route by prefix
		r.Action = StartBatch
	case method == http.MethodDelete && isCollection(second):
		r.Action, r.ID = Delete, last
	case get && last == "batches":
		r.Action = Poll
	case get && isCollection(second):
		r.Action, r.ID = Poll, last
	case post && isCollection(third) && last == "cancel":
		r.Action, r.ID = Poll, second
	case get && third == "batches" && last == "results":
		r.Action, r.ID = Results, second
	case get && third == "files" && last == "content":
		r.Action, r.ID = Download, second
	}
	return r
}

func isCollection(segment string) bool {
	return segment == "responses" || segment == "interactions" || segment == "batches"
}

func cutLast(path string) (dir, last string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}
