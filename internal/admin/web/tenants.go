package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

func (s *Server) serveTenants(w http.ResponseWriter, r *http.Request) {
	var q api.TenantQuery
	if !queryName(w, r, "budget", &q.Budget) || !queryName(w, r, "class", &q.Class) {
		return
	}
	values := r.URL.Query()
	q.ID, q.By = strings.ToLower(values.Get("id")), cmp.Or(values.Get("by"), "use")
	q.Top, _ = strconv.Atoi(cmp.Or(values.Get("top"), strconv.Itoa(api.TenantsDefault))) // a parse error yields 0, which is rejected below
	switch _, isID := epoch.ParseID(q.ID); {
	case q.ID != "" && !isID:
		fail(w, http.StatusBadRequest, "id must be the first 16 hexadecimal digits of the SHA-256 of the tenant's name")
	case !slices.Contains(api.TenantOrders(), q.By):
		fail(w, http.StatusBadRequest, "by must be one of "+strings.Join(api.TenantOrders(), ", "))
	case q.Top < 1 || q.Top > api.TenantsMax:
		fail(w, http.StatusBadRequest, fmt.Sprintf("top must be a number from 1 to %d", api.TenantsMax))
	default:
		tenants, err := s.backend.Tenants(q)
		writeResult(w, tenants, err, http.StatusInternalServerError)
	}
}
