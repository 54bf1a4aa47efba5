package web

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
)

// applyPath is the route that applies a configuration change. It accepts bodies of up to
// changeBytesMax.
const applyPath = "/v1/apply"

// serveChange limits the number of concurrent change requests, because parsing a file takes many
// times its size in memory.
func (s *Server) serveChange(w http.ResponseWriter, r *http.Request) {
	withSlot(s.changing, w, r, s.takeChange)
}

func (s *Server) takeChange(w http.ResponseWriter, r *http.Request) {
	var request *api.ChangeRequest // nil when the body says null
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields()
	err := body.Decode(&request)
	if err == nil && request == nil {
		err = errors.New(`got null instead of an object such as {"name": "subak.yaml", "file": "budgets: ..."}`)
	}
	if _, end := body.Token(); err == nil && !errors.Is(end, io.EOF) {
		err = errors.New("unexpected data after the object")
	}
	if err != nil {
		status := http.StatusBadRequest
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			status = http.StatusRequestEntityTooLarge
		}
		fail(w, status, "the body is not a valid change request: "+err.Error()+"; send it with subak apply")
		return
	}
	change, err := s.backend.Change(*request)
	if err == nil && !request.DryRun && change.State != api.ChangeNone {
		s.log.Warn("change of the cluster", "epoch", change.Epoch, "state", change.State, "from", r.RemoteAddr)
		s.hub.sampleSoon()
	}
	writeResult(w, change, err, http.StatusServiceUnavailable)
}

func (s *Server) serveProgress(w http.ResponseWriter, r *http.Request) {
	var epoch string
	if !queryName(w, r, "epoch", &epoch) {
		return
	}
	change, err := s.backend.Progress(epoch)
	writeResult(w, change, err, http.StatusServiceUnavailable)
}

func (s *Server) serveEndTrial(promote bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		change, err := s.backend.EndTrial(promote)
		if err == nil {
			s.log.Warn("trial of a change ended", "epoch", change.Epoch, "promoted", promote, "from", r.RemoteAddr)
			s.hub.sampleSoon()
		}
		writeResult(w, change, err, http.StatusServiceUnavailable)
	}
}

func (s *Server) serveCorrect(w http.ResponseWriter, r *http.Request) {
	c := api.Correction{Used: -1} // a missing count must not mean 0
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields()
	if err := body.Decode(&c); err != nil {
		fail(w, http.StatusBadRequest, "the body is not a correction: "+err.Error())
		return
	}
	done, err := s.backend.Correct(r.Context(), c)
	if errors.Is(err, ErrInvalid) {
		fail(w, http.StatusBadRequest, strings.TrimPrefix(err.Error(), ErrInvalid.Error()+": "))
		return
	}
	writeResult(w, done, err, http.StatusInternalServerError)
}
