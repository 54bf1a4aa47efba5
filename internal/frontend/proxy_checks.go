package frontend

import (
	"net/http"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// checkPath is the endpoint at which nginx and HAProxy ask the node to decide a request that has no
// token, or may be subject to a key limit.
const checkPath = quota.Path + "/ask"

// snippetWatch detects proxies whose configuration snippet (from `subak snippet`) was generated for
// key limits other than the current ones.
type snippetWatch struct {
	expected atomic.Pointer[limitsDigest]
}

type limitsDigest struct {
	of   *keylimit.Limits
	text string
}

func (s *snippetWatch) digestOf(limits *keylimit.Limits) string {
	d := s.expected.Load()
	if d == nil || d.of != limits {
		var all []policy.Limit
		for _, e := range limits.Entries {
			all = append(all, e.Limit)
		}
		d = &limitsDigest{limits, policy.PlanForProxy(all).Digest()}
		s.expected.Store(d)
	}
	return d.text
}

// isCurrent reports whether the snippet of the requesting proxy matches the current key limits.
func (s *snippetWatch) isCurrent(r *http.Request, deps *Deps) bool {
	limits := deps.Keys.Limits()
	if limits == nil {
		return true
	}
	want := s.digestOf(limits)
	return want == "" || want == r.Header.Get(policy.DigestField)
}

// serveProxies serves the quota requests and the questions of nginx and HAProxy.
func (d *listener) serveProxies(w http.ResponseWriter, r *http.Request, q *quotaHandler, from gate.Origin) {
	if !q.authorize(w, r) {
		return
	}
	current := d.snippets.isCurrent(r, &d.deps)
	if !current {
		d.outdated.raise(otherKeyLimits, d.deps.Now())
	}
	if r.URL.Path == checkPath {
		d.deps.arrived.Add(1)
		d.gate.Load().ServeAsk(w, r, from, current)
		return
	}
	if r.Method == http.MethodPost && !r.URL.Query().Has("asks") {
		d.outdated.raise(cannotAsk, d.deps.Now())
	}
	q.service.ServePoll(w, r, q.onUnknown)
}
