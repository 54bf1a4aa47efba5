package scaffold

import "testing"

func TestAThirdPartyGetsItsOwnNameAndNoCallersAddress(t *testing.T) {
	for _, c := range []struct {
		job, backend string
		want         bool
	}{
		{limitJob, "https://api.example.com", true},
		{"fair", "https://API.example.com:8443/v2", true},
		{gatewayJob, "https://models.example.com", true},
		{"edge", "https://origin.example.com", false},
		{limitJob, "http://app.example.com", false},
		{limitJob, "https://app", false},
		{limitJob, "https://192.0.2.1", false},
		{limitJob, "https://app.shop.svc.cluster.local", false},
	} {
		l := loadAll(t, Options{Answers{JobName: c.job, Backend: c.backend}, false, allFree})[0].Listeners[0]
		value, set := l.Backends[0].SetHeaders["X-Forwarded-For"]
		if removed := set && value == ""; l.RewriteHost != c.want || removed != c.want {
			t.Errorf("%s, %s: rewrite_host %v, address removed %v, want %v", c.job, c.backend, l.RewriteHost, removed, c.want)
		}
	}
}
