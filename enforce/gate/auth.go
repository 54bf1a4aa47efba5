package gate

import (
	"errors"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/gateway/teams"
)

// authenticate removes the API key from a request before it can be forwarded or logged, and records
// the key's team. If the request is not authorized, it sends a 401 and returns false.
func (g *Gate) authenticate(w http.ResponseWriter, r *http.Request, c *call) bool {
	member, err := g.cfg.Teams.Take(r)
	c.Parsed.Team, c.Parsed.KeyID = member.Team, member.KeyID
	if err == nil {
		return true
	}
	bare := r.ContentLength == 0 && r.Header["Upgrade"] == nil && methodoverride.Of(r.Header, r.URL.RawQuery) == nil
	if bare && !errors.Is(err, teams.ErrKeyInPath) && g.freePreflight(&match.Request{Method: r.Method, Header: match.EndToEnd(r.Header)}) {
		return true // browsers send no API key with a CORS preflight, so forward it, but without the backend's credentials
	}
	g.counters.unauthorized.Add(1)
	c.verdict = http.StatusUnauthorized
	w.Header()["Www-Authenticate"] = []string{"Bearer"}
	g.reject(w, r, &proxy.Problem{Status: http.StatusUnauthorized, Detail: err.Error()})
	return false
}

// freePreflight reports whether a request is a CORS preflight that passes uncharged. An
// authenticated request is always charged, because it is forwarded with the backend's API key.
func (g *Gate) freePreflight(f *match.Request) bool {
	return g.cfg.FreePreflights && f.Team == "" && f.Preflight()
}
