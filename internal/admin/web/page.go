package web

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/subak-io/subak/internal/model/api"
)

// selection describes which part of the status a request wants.
type selection struct {
	api.PageQuery
	paged bool // if false, the request gets all budgets
}

// selectionOf parses the query parameters. On failure it writes the error response.
func selectionOf(w http.ResponseWriter, r *http.Request) (sel selection, ok bool) {
	values := r.URL.Query()
	if !queryName(w, r, "budget", &sel.Budget) || !queryName(w, r, "match", &sel.Match) {
		return sel, false
	}
	sel.paged = values.Has("limit")
	hasPageOptions := values.Has("offset") || values.Has("match") || values.Has("order")
	if hasPageOptions && !sel.paged {
		fail(w, http.StatusBadRequest, "offset, match and order need a limit, such as limit=20")
		return sel, false
	}
	for _, n := range []struct {
		key string
		to  *int
	}{{"limit", &sel.Limit}, {"offset", &sel.Offset}} {
		var err error
		if *n.to, err = strconv.Atoi(cmp.Or(values.Get(n.key), "0")); err != nil || *n.to < 0 {
			fail(w, http.StatusBadRequest, n.key+" must be a number, 0 or more")
			return sel, false
		}
	}
	order := cmp.Or(values.Get("order"), "name")
	if sel.Urgent = order == "urgent"; !sel.Urgent && order != "name" {
		fail(w, http.StatusBadRequest, "order must be name or urgent")
		return sel, false
	}
	return sel, true
}

// source fetches statuses from the node, computing per-node figures only for the budgets that need
// them.
type source struct {
	Backend
	brief func(budget string) api.Status
}

// status returns a status with all budgets, and with per-node figures for at least the budget that
// sel names.
func (s source) status(sel selection) api.Status {
	if s.brief == nil || !sel.paged && sel.Budget == "" {
		return s.Status()
	}
	return s.brief(sel.Budget)
}

// filter returns the selected part of a status. If a budget is named, the per-node figures and
// loans of the other budgets are omitted.
func (sel selection) filter(st *api.Status) api.Status {
	if sel.paged {
		return st.Page(sel.PageQuery)
	}
	slim := *st
	if sel.Budget != "" {
		slim.Budgets = make([]api.Budget, len(st.Budgets))
		for i, b := range st.Budgets {
			if b.Name != sel.Budget {
				b.Cells, b.Loans = nil, nil
			}
			slim.Budgets[i] = b
		}
	}
	return slim
}

func (s *Server) serveStatus(w http.ResponseWriter, r *http.Request) {
	switch sel, ok := selectionOf(w, r); {
	case !ok:
	case sel.paged:
		st := s.hub.backend.status(sel)
		reply(w, http.StatusOK, sel.filter(&st))
	default:
		reply(w, http.StatusOK, s.backend.Status())
	}
}
