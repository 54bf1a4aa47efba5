package web

import (
	"net/http"
	"slices"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

func (s *Server) serveOverview(w http.ResponseWriter, r *http.Request) {
	q := api.OverviewQuery{Chart: r.URL.Query().Has("chart")}
	if !queryName(w, r, "chart", &q.Budget) {
		return
	}
	if s.cfg.Overview == nil {
		reply(w, http.StatusOK, overview.OfStatus(new(s.hub.backend.status(selection{paged: true}))))
		return
	}
	o := s.cfg.Overview(r.Context(), q)
	if c := o.Chart; c != nil && c.Kind == api.OfBudget {
		if past, ok := s.hub.history.of(c.Name); ok {
			addHistory(c, past)
		}
	}
	reply(w, http.StatusOK, o)
}

func (s *Server) serveMatches(w http.ResponseWriter, r *http.Request) {
	switch after, ok := overview.ParsePosition(r.URL.Query().Get("after")); {
	case !ok:
		fail(w, http.StatusBadRequest, "after must be the value of next in the previous page")
	case s.cfg.Matches == nil:
		reply(w, http.StatusOK, overview.MatchesOf(nil, nil))
	default:
		reply(w, http.StatusOK, s.cfg.Matches(r.Context(), after))
	}
}

// addHistory adds what this node has recorded of a budget to its chart. Steps from before the history get its oldest limit.
func addHistory(c *api.Chart, past api.History) {
	for age := range c.Admitted {
		millis := past.Millis[len(past.Millis)-1] - int64(1000*age*c.StepSeconds)
		at, _ := slices.BinarySearch(past.Millis, millis)
		c.Limit = append(c.Limit, past.Limit[at])
		if c.Gap == nil {
			continue
		}
		offered := c.Admitted[age] + c.Refused[age]
		if age >= c.Gap.Age && millis >= past.Millis[0] {
			offered = max(offered, past.Offered[at])
		}
		c.Offered = append(c.Offered, overview.Round(offered))
	}
}
