package gate

import (
	"errors"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/gateway/teams"
)

// authenticate takes the key out of a request, before anything can forward or log it, and notes
// whose it is. It answers a request that is not let in, and then reports false.
func (g *Gate) authenticate(w http.ResponseWriter, r *http.Request, c *call) bool {
	member, err := g.cfg.Teams.Take(r)
	c.request.Team, c.request.KeyID = member.Team, member.KeyID
	if err == nil {
		return true
	}
	bare := r.ContentLength == 0 && r.Header["Upgrade"] == nil && methodoverride.Of(r.Header, r.URL.RawQuery) == nil
	if bare && !errors.Is(err, teams.ErrKeyInPath) && g.freePreflight(&match.Request{Method: r.Method, Header: match.EndToEnd(r.Header)}) {
		return true // a browser sends no key with it, and it gets none of a backend
	}
	g.counters.unauthorized.Add(1)
	c.verdict = http.StatusUnauthorized
	w.Header()["Www-Authenticate"] = []string{"Bearer"}
	g.reject(w, r, &proxy.Problem{Status: http.StatusUnauthorized, Detail: err.Error()})
	return false
}

// freePreflight is false for a request of a team, which gets the backend's key.
func (g *Gate) freePreflight(f *match.Request) bool {
	return g.cfg.FreePreflights && f.Team == "" && f.Preflight()
}
