package keylimit_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestOnlyARefusalOfASpentMonthSaysThatTheMonthMustRenew(t *testing.T) {
	monthly := keylimittest.Limit(0)
	monthly.Default = policy.Allowed{Amounts: []policy.Amount{{Units: 9, Calendar: calendar.Month}}}
	for _, whole := range []bool{true, false} { // the node is the cluster's only member, or one of three
		cfg := httplimit.Config{Keys: keylimit.New(&keylimittest.New(t, whole, monthly).Service, nil)}
		header := http.Header{"X-Api-Key": {"a"}, "Accept": {"application/json"}}
		w := get(t, cfg, header)
		for w.Code == http.StatusOK {
			w = get(t, cfg, header)
		}
		wait, _ := strconv.Atoi(w.Header().Get("Retry-After"))
		if wait > 5 != whole || strings.Contains(w.Body.String(), "renews") != whole {
			t.Errorf("whole cluster: %v; Retry-After is %d, and the body %s", whole, wait, w.Body)
		}
	}
}
