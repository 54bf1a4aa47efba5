//go:build kube

package kube

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
)

func ratelimitManifest(name string) string {
	return string(must(os.ReadFile(manifests + "ratelimit/" + name + ".yaml")))
}

// ratelimitService returns the manifest of the rate limit service, with a window that does not end
// during the test.
func ratelimitService() string {
	return strings.Replace(ratelimitManifest("service"), "unit: minute", "unit: year", 1)
}

func TestRateLimitReplicasFindEachOtherByName(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "ratelimit-dns", "restricted")
	r.create(ratelimitManifest("peers"), "")
	r.create(ratelimitService(), "")
	r.create(ratelimitManifest("envoy-gateway-peers"), "&dryRun=All")
	r.create(ratelimitManifest("ai-gateway-quota"), "&dryRun=All")
	r.awaitOneCount()
}

func TestRateLimitReplicasFindEachOtherByTheAPI(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "ratelimit-api", "restricted")
	r.create(ratelimitManifest("role"), "")
	r.create(strings.NewReplacer("SUBAK_PEERS", "UNUSED", "automountServiceAccountToken: false", "serviceAccountName: ratelimit").Replace(ratelimitService()), "")
	r.awaitOneCount()
}

// awaitOneCount uses up a client's limit at one replica, and waits until all three replicas refuse
// that client.
func (r release) awaitOneCount() {
	r.Helper()
	all := func(ok func(*pod) bool) bool {
		pods := r.nodes()
		return len(pods) == 3 && !slices.ContainsFunc(pods, func(p *pod) bool { return !ok(p) })
	}
	r.await("three replicas are ready and know each other", func() bool {
		return len(endpoints(r.namespace, "ratelimit")) == 3 && all(func(p *pod) bool {
			_, metrics := p.get("http://127.0.0.1:9090/metrics", "")
			return strings.Contains(metrics, "\nbudget_key_live_members 3\n")
		})
	})
	if got := r.nodes()[1].hit(0); got == http.StatusTooManyRequests {
		r.Fatal("the client is refused before its first hit")
	}
	r.await("the hits at one replica count at all", func() bool {
		r.nodes()[0].hit(101)
		return all(func(p *pod) bool { return p.hit(0) == http.StatusTooManyRequests })
	})
}

// hit calls /json and returns the status code, or 0 on error. With 0 hits, the call checks the
// limit without consuming it.
func (p *pod) hit(hits int) int {
	resp, err := p.client.Post("http://127.0.0.1:8080/json", "application/json", strings.NewReader(fmt.Sprintf(
		`{"domain": "shop", "descriptors": [{"entries": [{"key": "remote_address", "value": "192.0.2.1"}], "hitsAddend": %d}]}`, hits)))
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}
