//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestCaddyCopiesTheRateLimitFieldsOfAnAdmittedCheck(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"caddy", currentCaddy} {
		for format, fields := range map[string][]string{
			"ietf": {"Ratelimit", "Ratelimit-Policy"},
			"x":    {"X-Ratelimit-Limit", "X-Ratelimit-Remaining", "X-Ratelimit-Reset"},
		} {
			t.Run(withRelease("caddy", release == currentCaddy)+"/"+format, func(t *testing.T) {
				t.Parallel()
				r := prepareStage(t)
				file, err := os.ReadFile(r.dir + "/subak.yaml")
				if err != nil {
					t.Fatal(err)
				}
				r.write("subak.yaml", replaceOnce(t, string(file), "refusal_status: 429}", "refusal_status: 429, admitted_headers: true}\n    headers: "+format))
				r.startNode()
				sites := r.startCaddyInBothForms(release, fields)

				want := func(method, url string, status int, names []string) http.Header {
					t.Helper()
					res := send(t, method, url, "")
					if got := limiterFields(res.Header); res.StatusCode != status || !slices.Equal(got, names) {
						t.Errorf("%s: got status %d with %v, want %d with one each of %v", url, res.StatusCode, res.Header, status, names)
					}
					return res.Header
				}
				for _, site := range sites {
					if value := want("POST", site+"/api/x", http.StatusOK, fields).Get(fields[0]); value == "" || strings.Contains(value, "{") {
						t.Errorf("%s has %s: %q", site, fields[0], value)
					}
					if value := want("POST", site+"/api/own", http.StatusOK, fields).Get(fields[0]); value != "7" {
						t.Errorf("%s has replaced the origin's own %s with %q", site, fields[0], value)
					}
					want("GET", site+"/page", http.StatusTooManyRequests, fields)
				}
				want("GET", sites[0]+"/file", http.StatusOK, nil)
				r.node.Kill()
				for _, site := range sites {
					want("GET", site+"/page", http.StatusOK, nil)
				}
			})
		}
	}
}

// startCaddyInBothForms returns the URLs of a site with subak_origin, and of one with subak_limit. Their
// origin sets ownFields to 7 at /api/own.
func (r *stage) startCaddyInBothForms(release string, ownFields []string) (sites []string) {
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		for _, name := range ownFields {
			if req.URL.Path == "/api/own" {
				w.Header().Set(name, "7")
			}
		}
	}))
	r.t.Cleanup(origin.Close)
	text, added := r.snippet("caddy", "--fallback", "pass")
	conf := "{\nadmin off\nauto_https off\n}\nimport " + r.writeCaddySnippet(strings.ReplaceAll(text, "_timeout 1500ms", "_timeout 30s")) + "\n"
	addresses := []string{r.site, strings.Replace(r.site, "127.0.0.1", "localhost", 1)}
	for i, form := range []string{added, "import subak_limit\n"} {
		sites = append(sites, "http://"+addresses[i])
		conf += fmt.Sprintf("%s {\nbind 127.0.0.1\nrespond /file 200\n%sreverse_proxy %s\n}\n", sites[i], form, origin.URL)
	}
	proxy := r.runCaddy(release, conf)
	for _, site := range sites {
		r.until(proxy, "a refusal", func() bool { return send(r.t, "GET", site+"/page", "").StatusCode == http.StatusTooManyRequests })
		r.until(proxy, "an admission", func() bool { return send(r.t, "POST", site+"/api/x", "").StatusCode == http.StatusOK })
	}
	return sites
}

// limiterFields returns the sorted names of the headers that Subak may have caused, once for each value.
func limiterFields(h http.Header) (names []string) {
	for name, values := range h {
		if strings.Contains(name, "Ratelimit") || strings.Contains(name, "Subak") || strings.Contains(name, "subak") {
			names = append(names, slices.Repeat([]string{name}, len(values))...)
		}
	}
	slices.Sort(names)
	return names
}
