package nodes

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
)

const (
	autoRegroup = "nodes: auto\nmembership: {without_majority: regroup}\n"
	autoRefuse  = "nodes: auto\nmembership: {founder: a}\n"
	oneBudget   = "budgets: [{name: origin, limit: 300/s}]\n"
)

// survivors are the nodes that still run after a fault. They limit each user to 100 requests an hour.
type survivors struct {
	*fleet
	machines []int
	resumed  history.Set // the nodes whose pause has ended
	budget   bool
	fenced   bool // a fenced node serves only limits that are not conserved
	users    int
}

func TestKeyLimitsStayAvailableAtTheNodesThatSurvive(t *testing.T) {
	for name, tc := range map[string]struct {
		roster, budgets string
		nodes           int
		lost            history.Set
		paused          bool
	}{
		"one of two is killed":                    {autoRegroup, oneBudget, 2, nodeA, false},
		"one of two is paused":                    {autoRegroup, oneBudget, 2, nodeB, true},
		"two of three are killed":                 {autoRegroup, oneBudget, 3, nodeA | nodeB, false},
		"two of four are killed":                  {autoRegroup, oneBudget, 4, nodeA | nodeC, false},
		"two of three are killed, with a witness": {"nodes: auto\nmembership: {without_majority: witness}\n", oneBudget, 3, nodeB | nodeC, false},
		"two of three are killed, with no budget": {autoRefuse, "", 3, nodeA | nodeB, false},
		"one of two is killed, and none regroups": {autoRefuse, oneBudget, 2, nodeA, false},
		"two of three listed nodes are paused":    {"nodes: [{name: a}, {name: b}, {name: c}]\n", oneBudget, 3, nodeA | nodeB, true},
		"one of two listed nodes is killed":       {"nodes: [{name: a}, {name: b}]\n", oneBudget, 2, nodeA, false},
	} {
		t.Run(name, func(t *testing.T) {
			plan, root := &Plan{Setup: history.Setup{Nodes: tc.nodes}}, memoryDir(t)
			synctest.Test(t, func(t *testing.T) {
				s := &survivors{fleet: &fleet{virtual: newVirtual(t, plan, root, nodeLog())}, budget: tc.budgets != ""}
				defer s.close()
				s.fenced = tc.nodes == 3 && strings.HasPrefix(tc.roster, "nodes: auto") && tc.roster != autoRegroup
				s.start(tc.roster + tc.budgets)
				for machine := range tc.nodes {
					switch {
					case !tc.lost.Has(machine):
						s.machines = append(s.machines, machine)
					case tc.paused:
						s.Pause(machine, true)
					default:
						s.Kill(history.One(machine))
					}
				}
				s.expectService(t, 25*time.Second)
				if tc.paused {
					for machine := range tc.lost.Each {
						s.Pause(machine, false)
					}
					s.resumed = tc.lost
					s.expectService(t, 10*time.Second)
				}
			})
		})
	}
}

func (s *survivors) start(sections string) {
	state := ", state: new"
	if strings.Contains(sections, "without_majority") {
		state = ""
	}
	if !s.fenced { // the limits that callers state are always conserved
		sections += "limit_api: {listen: \"$LIMIT_API\"}\n"
	}
	for machine := range s.plan.Nodes {
		s.Start(machine, fmt.Sprintf(`cluster: {name: shop%s}
gossip: {profile: lan}
key_limits: [{name: user, limit: 100/h, per: {header: X-User}, conserved: %t}]
listeners: [{name: web, listen: "$LISTENER", backends: [{url: %q}], on_unknown: allow}]
%s`, state, !s.fenced, s.ServeBackend(provider{}), sections))
	}
	for machine := range s.plan.Nodes {
		awaitWithin(s.t, settleMax, "all nodes are ready", func() bool { return statusAt(s.virtual, machine).Ready })
	}
	time.Sleep(2 * time.Second)
}

// expectService checks that the survivors stay ready, and that each frontend admits new users. It also
// floods the budget, to check its bound.
func (s *survivors) expectService(t *testing.T, span time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < span; {
		if s.budget {
			s.flood(t, 2*fleetStep, s.machines...)
		} else {
			time.Sleep(2 * fleetStep)
		}
		for _, machine := range s.machines {
			if fault := s.fault(machine); fault != "" {
				t.Fatalf("after %v at %s, %s", time.Since(began), history.Name(machine), fault)
			}
		}
	}
}

func (s *survivors) fault(machine int) string {
	s.users++
	user := fmt.Sprint("user", s.users)
	if w := s.throughMiddleware(user, machine); w.Code != http.StatusOK {
		return fmt.Sprintf("the middleware refuses a new user: %s", w.Body)
	}
	if a := s.proxied(user, machine); a.status != http.StatusOK {
		return fmt.Sprintf("the listener refuses a new user: %s %v", a.body, a.err)
	}
	if ready, reason := s.processes[machine].node.Ready(); !ready {
		for peer := range s.resumed.Each { // the loser of a merge sends its traffic to the winner
			if ready, _ := s.processes[peer].node.Ready(); ready {
				return ""
			}
		}
		return "the node is not ready: " + reason
	}
	if s.fenced {
		return ""
	}
	if r := (apiCluster{virtual: s.virtual}).call(machine, "limit", fmt.Sprintf(`{"name": "user", "key": %q}`, user)); !r.Allowed {
		return fmt.Sprintf("the limit API refuses a new user: %+v", r)
	}
	return ""
}

func (s *survivors) proxied(user string, machine int) answer {
	return (&operator{cluster: s}).exchange(http.MethodGet, s.Listener(machine), "/", http.Header{"X-User": {user}}, nil)
}

func (s *survivors) throughMiddleware(user string, machine int) *httptest.ResponseRecorder {
	p := s.processes[machine]
	wrap, err := httplimit.New(httplimit.Config{Keys: keylimit.New(p.node.Keys(), p.done)})
	s.check(err)
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/", nil)
	r.Header.Set("X-User", user)
	wrap(provider{}).ServeHTTP(w, r)
	return w
}

func TestASurvivorThatRegroupsKeepsItsCountsAndBlamesNoUserForItsBudget(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 2}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		s := &survivors{fleet: &fleet{virtual: newVirtual(t, plan, root, nodeLog())}}
		defer s.close()
		s.start(autoRegroup + oneBudget)
		s.Kill(nodeA)
		class, err := s.processes[1].node.Class("origin", "default")
		s.check(err)
		wrap, err := httplimit.New(httplimit.Config{Class: class})
		s.check(err)
		admitted, refusals := 0, 0
		for range 300 { // the user gets only this node's part until it has regrouped
			time.Sleep(100 * time.Millisecond)
			if s.throughMiddleware("ann", 1).Code == http.StatusOK {
				admitted++
			}
			w := httptest.NewRecorder()
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			wrap(provider{}).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
			cancel()
			// When the share returns, its bucket starts empty, and may refuse a request like any exhausted one.
			if w.Code == http.StatusOK || class.Quota().Rate > 0 {
				continue
			}
			refusals++
			if strings.Contains(w.Body.String(), "quota") {
				t.Fatalf("the budget is almost unused, but the refusal says %s", w.Body)
			}
		}
		if admitted != 100 || refusals == 0 {
			t.Errorf("a user gets %d requests of 100, and the budget refuses %d while the node regroups", admitted, refusals)
		}
	})
}
