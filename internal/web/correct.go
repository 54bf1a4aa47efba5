package web

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/subak-io/subak/internal/api"
)

// Corrector is a [Backend] that has allowances.
type Corrector interface {
	// Correct waits a few seconds for a majority. Its errors are those of Change.
	Correct(context.Context, api.Correction) (api.Corrected, error)
}

func (s *Server) serveCorrect(w http.ResponseWriter, r *http.Request) {
	backend, ok := s.backend.(Corrector)
	if !ok {
		fail(w, http.StatusNotFound, "this node has no allowances")
		return
	}
	c := api.Correction{Used: -1} // a missing count must not mean 0
	body := json.NewDecoder(io.LimitReader(r.Body, 4<<10))
	body.DisallowUnknownFields()
	if err := body.Decode(&c); err != nil {
		fail(w, http.StatusBadRequest, "the body is not a correction: "+err.Error())
		return
	}
	switch done, err := backend.Correct(r.Context(), c); {
	case errors.Is(err, ErrInvalid):
		fail(w, http.StatusBadRequest, strings.TrimPrefix(err.Error(), ErrInvalid.Error()+": "))
	case errors.Is(err, ErrConflict):
		fail(w, http.StatusConflict, err.Error())
	case err != nil:
		fail(w, http.StatusInternalServerError, err.Error())
	default:
		reply(w, http.StatusOK, done)
	}
}
