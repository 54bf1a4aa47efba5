package web

import (
	"encoding/json"
	"net/http"

	"github.com/subak-io/subak/internal/model/api"
)

// Losses is the node's record of durable state that may be missing.
type Losses interface {
	List() api.Losses
	Accept(api.AcceptLosses) (api.Losses, error)
}

const noLosses = "this node keeps no record of losses"

func (s *Server) serveLosses(w http.ResponseWriter, _ *http.Request) {
	if s.cfg.Losses == nil {
		fail(w, http.StatusNotFound, noLosses)
		return
	}
	reply(w, http.StatusOK, s.cfg.Losses.List())
}

func (s *Server) serveAcceptLosses(w http.ResponseWriter, r *http.Request) {
	var request api.AcceptLosses
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields()
	switch err := body.Decode(&request); {
	case s.cfg.Losses == nil:
		fail(w, http.StatusNotFound, noLosses)
	case err != nil || request.All == (len(request.IDs) > 0):
		fail(w, http.StatusBadRequest, `the body must be either {"ids": ["ID"]} or {"all": true}`)
	default:
		accepted, err := s.cfg.Losses.Accept(request)
		for _, loss := range accepted.Losses {
			s.log.Warn("an operator accepted a loss", "gap", loss.ID, "from", r.RemoteAddr)
		}
		writeResult(w, accepted, err, http.StatusInternalServerError)
	}
}
