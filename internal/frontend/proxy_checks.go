package frontend

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// checkPath is the endpoint at which nginx and HAProxy ask the node to decide a request that may be
// subject to a key limit.
const checkPath = quota.Path + "/ask"

// staleWarningEvery is the minimum time between two log warnings about an outdated proxy snippet.
const staleWarningEvery = time.Minute

// snippetWatch detects proxies whose configuration snippet (from `subak snippet`) was generated for
// key limits other than the current ones.
type snippetWatch struct {
	expected    atomic.Pointer[limitsDigest]
	nextWarning atomic.Int64 // earliest time of the next warning, on the lease clock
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

// isCurrent reports whether the snippet of the requesting proxy matches the current key limits, and
// logs a warning if it does not.
func (s *snippetWatch) isCurrent(r *http.Request, deps *Deps) bool {
	limits := deps.Keys.Limits()
	if limits == nil {
		return true
	}
	if want := s.digestOf(limits); want == "" || want == r.Header.Get(policy.DigestField) {
		return true
	}
	if now, nextWarning := deps.Now(), s.nextWarning.Load(); now >= nextWarning && s.nextWarning.CompareAndSwap(nextWarning, now+int64(staleWarningEvery)) {
		deps.Log.Warn("a proxy's snippet was written for other key limits, so some may not apply there",
			"proxy", r.RemoteAddr, "fix", "run subak snippet again, add the lines that it names, and reload the proxy")
	}
	return false
}

// serveProxies serves the quota requests and key limit checks of nginx and HAProxy.
func (d *listener) serveProxies(w http.ResponseWriter, r *http.Request, q *quotaHandler) {
	if !q.authorize(w, r) {
		return
	}
	current := d.snippets.isCurrent(r, &d.deps)
	if r.URL.Path == checkPath {
		d.gate.Load().ServeAsk(w, r, current)
	} else {
		q.service.ServePoll(w, r, q.onUnknown)
	}
}
