package quota

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tenant"
)

// Path is the endpoint at which proxies poll for their quotas. The package comment has the
// format.
const Path = "/v1/quota"

const (
	pollReadTimeout = 5 * time.Second
	holderBytesMax  = 64
	// planGap is the minimum time between planning rounds that polls trigger, so that many proxies
	// do not cause one round each.
	planGap = int64(10 * time.Millisecond)
)

type pollRequest struct {
	Holder  string      `json:"holder"`
	Got     int64       `json:"got"`
	Last    bool        `json:"last"` // the proxy is stopping, and admits no more requests
	More    bool        `json:"more"` // a poll for the proxy's other buckets follows at once
	Buckets []bucketUse `json:"buckets"`
	// Session is that of the latest response, or 0 to begin one. It is nil if the proxy always polls
	// for all buckets.
	Session *int64 `json:"session"`

	asks       bool // the proxy asks the node about a request for which it has no token
	substitute bool // a budget's lowest class stands in for a class that has gone
}

func (q *pollRequest) onUnknown() gate.Unknown {
	if q.substitute {
		return gate.UnknownDefault
	}
	return gate.UnknownDeny
}

// use holds a proxy's counts since its previous poll, in budget units.
type use struct {
	Admitted uint64 `json:"admitted"`
	Refused  uint64 `json:"refused"`
	Limited  uint64 `json:"limited"` // refused by a tenant's own limit; does not count as demand for the class
}

type bucketUse struct {
	Budget string `json:"budget"`
	Class  string `json:"class"`
	Cost   int64  `json:"cost"`
	Got    int64  `json:"got"`   // replaces the poll's Got for this bucket, unless it is 0
	Asked  uint64 `json:"asked"` // units that found no token, and that the node has decided and counted itself
	use
	Tenants []tenantUse `json:"tenants"`
}

func (b *bucketUse) used() bool { return b.use != use{} || b.Asked > 0 || len(b.Tenants) > 0 }

type tenantUse struct {
	Name string `json:"name"`
	Rest bool   `json:"rest"` // this entry sums all tenants that did not fit in the proxy's table
	use
}

type pollResponse struct {
	Number  int64         `json:"answer"`
	Again   float64       `json:"again"`
	Buckets []bucketQuota `json:"buckets"`
	Full    string        `json:"full,omitempty"` // why buckets of existing classes are missing
	Session int64         `json:"session,omitempty"`
	Renew   float64       `json:"renew,omitempty"` // the new time to live of the session's steady quotas
}

type bucketQuota struct {
	Budget string  `json:"budget"`
	Class  string  `json:"class"`
	Cost   int64   `json:"cost"`
	Rate   float64 `json:"rate"`
	Burst  float64 `json:"burst"`
	TTL    float64 `json:"ttl"`
	Shadow bool    `json:"shadow,omitempty"`
	Steady bool    `json:"steady,omitempty"`
}

func parsePoll(body []byte) (*pollRequest, error) {
	if err := checkLists(body); err != nil {
		return nil, err
	}
	var q pollRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	if q.Holder == "" || len(q.Holder) > holderBytesMax {
		return nil, fmt.Errorf("holder: want a random name of 1 to %d bytes", holderBytesMax)
	}
	seen := map[bucketQuota]bool{}
	for i := range q.Buckets {
		b := &q.Buckets[i]
		b.Cost = cmp.Or(b.Cost, 1)
		key := bucketQuota{Budget: b.Budget, Class: b.Class, Cost: b.Cost}
		switch {
		case b.Cost < 1 || b.Cost > enforce.MaxCost:
			return nil, fmt.Errorf("buckets[%d].cost: want 1 to %d", i, int64(enforce.MaxCost))
		case seen[key]:
			return nil, fmt.Errorf("buckets[%d]: name each budget, class and cost once", i)
		}
		seen[key] = true
	}
	return &q, nil
}

// ServeHTTP serves one quota poll from nginx or HAProxy. The caller must have checked that the peer
// is trusted, since a poll can obtain part of the rate of any class.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.ServePoll(w, r, gate.UnknownDeny)
}

// ServePoll is ServeHTTP for a listener with the given setting. Under UnknownDefault, a proxy gets
// quotas of a budget's lowest class for a class that the budget lacks. Otherwise it gets none, and
// follows its fallback.
func (s *Service) ServePoll(w http.ResponseWriter, r *http.Request, onUnknown gate.Unknown) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "send a question by POST", http.StatusMethodNotAllowed)
		return
	}
	// Require a JSON content type to prevent cross-site requests: a web page cannot make a browser
	// send this type to another site.
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		http.Error(w, "send Content-Type: application/json", http.StatusUnsupportedMediaType)
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(pollReadTimeout))
	var body []byte
	var invalid, unable error
	err := s.intake.take(http.MaxBytesReader(w, r.Body, pollBytesMax), func(text []byte) {
		var q *pollRequest
		if q, invalid = parsePoll(text); invalid == nil {
			q.substitute = onUnknown == gate.UnknownDefault
			q.asks = r.URL.Query().Has("asks")
			body, unable = s.encodePollResponse(q)
		}
	})
	if errors.Is(err, errIntakeFull) {
		err, unable = nil, err
	}
	if invalid = cmp.Or(err, invalid); invalid != nil {
		http.Error(w, "not a question: "+invalid.Error(), http.StatusBadRequest)
		return
	}
	if unable != nil {
		http.Error(w, unable.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body))) // the Lua clients do not support chunked encoding
	_, _ = w.Write(body)
}

func (s *Service) encodePollResponse(q *pollRequest) ([]byte, error) {
	a, err := s.handlePoll(q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

func (s *Service) handlePoll(q *pollRequest) (pollResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.wake()
	p, now := s.planner, s.deps.Now()
	if p.stopped && (!q.asks || s.suspended) { // a proxy that asks returns its quotas instead
		return pollResponse{}, errors.New("the node is shutting down")
	}
	subs, ok := p.receivePoll(now, q)
	if !ok {
		return pollResponse{}, fmt.Errorf("the node already serves %d proxies", p.cfg.Streams)
	}
	st := p.proxies[q.Holder] // a planning round evicts a proxy that has no buckets
	for i := range q.Buckets {
		s.countTenants(&q.Buckets[i])
	}
	if now < s.deps.AnswerFrom && !q.asks {
		return pollResponse{}, errors.New("the node has just started, and waits until earlier quotas have run out")
	}
	due := now-s.plannedAt >= planGap || slices.ContainsFunc(subs, func(x *sub) bool { return x.reserved == 0 })
	if due && !q.More { // a round covers all buckets, so one is enough for all batches of a proxy
		s.turnLocked(now)
	}
	if s.unsaved {
		return pollResponse{}, errors.New("the node cannot save its quotas; see its log")
	}
	response := p.respondInSession(now, st, subs, !q.More)
	response.Full = st.full
	return response, nil
}

// countTenants adds a bucket's per-tenant counts to the node's usage statistics.
func (s *Service) countTenants(b *bucketUse) {
	if b.Limited == 0 && len(b.Tenants) == 0 {
		return
	}
	l, class, ok := s.planner.limits.Limiter(b.Budget, b.Class)
	if !ok {
		return
	}
	l.ReportExcess(class, units(b.Limited, 1))
	if !l.Fair(class) || s.deps.Hash == nil {
		return
	}
	for _, t := range b.Tenants {
		used, refused := units(t.Admitted, 1), units(t.Refused, 1)+units(t.Limited, 1)
		l.Tenants(class).Report(s.deps.Hash(t.Name), tenant.Use{
			Name: t.Name, Rest: t.Rest, Requests: used / b.Cost, Used: used, Refusals: refused / b.Cost, Refused: refused,
		})
	}
}
