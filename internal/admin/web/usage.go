package web

import (
	"net/http"

	"github.com/subak-io/subak/internal/gateway/spending"
)

func (s *Server) serveUsage(w http.ResponseWriter, r *http.Request) {
	switch month := r.URL.Query().Get("month"); {
	case s.cfg.Usage == nil:
		fail(w, http.StatusNotFound, "this node keeps no bills")
	case month != "" && !spending.IsMonth(month):
		fail(w, http.StatusBadRequest, "month must be a year and a month, such as 2026-03")
	default:
		bill, err := s.cfg.Usage(r.Context(), month)
		writeResult(w, bill, err, http.StatusInternalServerError)
	}
}
